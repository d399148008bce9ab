#compdef dunlin
# Completion of dunlin for zsh.
_dunlin() {
  local word help
  local -a offers
  ${~words[1]} __complete -- "${(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null | while IFS=$'\t' read -r word help; do
    offers+=("$word${help:+:$help}")
  done
  if (( $#offers )); then
    _describe dunlin offers
  else
    compset -P '--*='
    _files
  fi
}
if [[ $funcstack[1] == _dunlin ]]; then # loaded from fpath
  _dunlin "$@"
else
  compdef _dunlin dunlin
fi
