# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Prints the rows of run.sh as a table in Markdown, and as JSON into the file `json`, if it has a
# name. A row has: the load; the program; the value; what it must be; the median, lowest and highest
# ratio, if any. "What it must be" limits the ratio, unless there is none or it begins with "value".
# A load that begins with spaces is another quantity of the load above it.

# A number with three significant digits.
function short(x) {
    return x == "" ? "" : sprintf(x >= 100 ? "%.0f" : x >= 10 ? "%.1f" : "%.2f", x)
}

# Pads the text to the width of its column; some awks count the bytes of µ.
function wide(s, width,    n) {
    n = gsub(/µ/, "µ", s) * (length("µ") - 1)
    return sprintf("%-" (width + n) "s", s)
}

function text(s) {
    gsub(/["\\]/, "\\\\&", s)
    return "\"" s "\""
}

function holds(value, ratio, must,    part, x) {
    x = sub(/^value /, "", must) || ratio == "" ? value : ratio
    split(must, part, " ")
    return part[1] == ">=" ? x + 0 >= part[2] + 0 : x + 0 <= part[2] + 0
}

BEGIN {
    printf "%s.\n", machine
    printf "Medians of usually %d rounds in turns, and the range of the rounds' ratios.\n", rounds
    printf "A run without pauses takes %d ms. ", ms
    print "A single client and its local servers run on different cores."
    print "Each run has a new Redis and new daemons of its own. In the loads with a given rate,"
    print "Redis runs with hz 1, and the processor time of idle servers is subtracted.\n"
    line = "| %s | %-26s | %6s | %-11s | %6s | %-15s | %-5s |\n"
    printf line, wide("", 58), "", "ratio", "range", "value", "must be", "holds"
    printf "| --- | --- | --: | --- | --: | --- | --- |\n"
    json = json == "" ? "/dev/null" : json
    print "{\"machine\": " text(machine) ", \"runs\": " rounds ", \"ms_each\": " ms "," > json
    print "\"rows\": [" > json
}

{
    who = $2; value = $3; must = $4; ratio = $5; lowest = $6; highest = $7
    says = must == "" ? "" : holds(value, ratio, must) ? "yes" : "no"
    range = lowest == highest ? "" : short(lowest) "-" short(highest)
    printf line, wide($1 == above ? "" : $1, 58), who, short(ratio), range, short(value), must, says
    above = load = $1
    if (sub(/^ +/, "", load)) {
        load = main_load ": " load
    } else {
        main_load = load
        sub(/:[^:]*$/, "", main_load)
    }
    more = ""
    if (ratio != "") {
        more = sprintf(", \"ratio\": %.3f, \"range\": [%.3f, %.3f]", ratio, lowest, highest)
    }
    if (must != "") {
        more = more ", \"must_be\": " text(must)
        more = more ", \"holds\": " (says == "yes" ? "true" : "false")
    }
    print (NR > 1 ? "," : "") "{\"load\": " text(load) ", \"who\": " text(who) "," > json
    print " \"value\": " value + 0 more "}" > json
}

END {
    print "]}" > json
}
