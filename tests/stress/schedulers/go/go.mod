module replica

go 1.19

require (
	github.com/robfig/cron/v3 v3.0.1
	rlock v0.9.0
)

replace rlock => ../../../../proto/go

// From Debian's package golang-github-robfig-cron-dev.
replace github.com/robfig/cron/v3 => /usr/share/gocode/src/github.com/robfig/cron
