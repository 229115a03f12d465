// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// A replica with robfig/cron; see schedulers.py.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/robfig/cron/v3"
	"rlock"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func pauseIn(state string) error {
	fmt.Println(state)
	_, err := fmt.Scanln()
	return err
}

func work(context.Context, *rlock.Lock) error {
	return pauseIn("working")
}

func main() {
	period, err := time.ParseDuration(os.Getenv("PERIOD") + "s")
	check(err)
	client := rlock.NewClient("")
	scheduler := cron.New()
	_, err = scheduler.AddFunc(os.ExpandEnv("*/$TICK_MINUTES * * * *"), func() {
		options := rlock.JobOptions{OncePer: period}
		ran, err := client.RunJob(context.Background(), os.Getenv("KEY"), options, work)
		check(err)
		if ran {
			fmt.Println("ran")
		} else {
			fmt.Println("skipped")
		}
	})
	check(err)
	check(pauseIn("ready"))
	scheduler.Run()
}
