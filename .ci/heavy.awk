# Reads the output of go test -v, and prints a line for each package whose tests were skipped by tier.Heavy: the package, and a
# pattern for -run.
/^=== (RUN|CONT|NAME) / { split($3, path, "/"); test = path[1] }
/: a heavy test: / && !(test in seen) { seen[test]; names = names (names == "" ? "" : "|") test }
/^(ok |FAIL\t)/ {
  if (names != "") print $2, "^(" names ")$"
  names = ""
  split("", seen)
}
