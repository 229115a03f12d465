// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors
//
// usage: java -cp rlock.jar client.java KEY

import rlock.Lease;
import rlock.LostException;
import rlock.Options;
import rlock.Rlock;

final class Client {
    public static void main(String[] args) throws InterruptedException {
        Rlock rlock = new Rlock();
        try (Lease lease = rlock.acquire(args[0], Options.DEFAULT)) {
            System.out.println("locked " + lease.fence());
            for (int step = 0; step < 10 && lease.isValid(); step++) {
                Thread.sleep(100); // the work, which would pass the fencing token to the storage
            }
        } catch (LostException e) {
            System.out.println("lost");
            System.exit(1);
        }
        System.out.println("done");
    }
}
