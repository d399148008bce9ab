# Completion of dunlin for fish.
function __dunlin_offers
    set -l words (commandline -opc)
    set -l last (commandline -ct)
    set -l offers (command $words[1] __complete -- $words[2..] "$last" 2>/dev/null)
    string join \n -- $offers
    set -q offers[1]
end
complete -c dunlin -n '__dunlin_offers >/dev/null' -f -a '(__dunlin_offers)'
