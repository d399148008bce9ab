# Completion of dunlin for bash.
_dunlin() {
  local line=${COMP_LINE:0:COMP_POINT} words word
  read -ra words <<<"$line"
  [[ $line != *[[:space:]] ]] || words+=("")
  COMPREPLY=()
  while IFS=$'\t' read -r word _; do
    [[ $COMP_WORDBREAKS != *=* ]] || word=${word#*=} # bash replaces only what follows the =
    COMPREPLY+=("$word")
  done < <("${1/#\~\//$HOME/}" __complete -- "${words[@]:1}" 2>/dev/null)
}
complete -o default -F _dunlin dunlin
