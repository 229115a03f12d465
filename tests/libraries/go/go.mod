module case_client

go 1.19

require rlock v0.9.0

replace rlock => ../../../proto/go
