# Completes the commands and flags of tansu in bash, and in zsh after compinit.

_tansu() {
    local command=tansu typed="${COMP_WORDS[COMP_CWORD]}" previous="${COMP_WORDS[COMP_CWORD-1]}" choices index
    for ((index = 1; index < COMP_CWORD; index++)); do
        [[ "${COMP_WORDS[index]}" == -* ]] && break
        _tansu_after "$command ${COMP_WORDS[index]}" >/dev/null || break
        command="$command ${COMP_WORDS[index]}"
    done
    # Flags without a command are those of the broker.
    [[ "${COMP_WORDS[1]}" == -* ]] && command="tansu broker"
    if [[ "$previous" != -* ]] || ! choices="$(_tansu_after "$command $previous")"; then
        choices="$(_tansu_after "$command")"
    fi
    [[ "$COMP_CWORD" == 1 && "$typed" == -* ]] && choices="$choices --version"
    # shellcheck disable=SC2207 # zsh has no mapfile, and no choice has a space
    COMPREPLY=($(compgen -W "$choices" -- "$typed"))
}

if [[ -n "${ZSH_VERSION:-}" ]]; then autoload -U bashcompinit && bashcompinit; fi
# Where no choice fits, the shell completes the name of a file.
complete -o default -F _tansu tansu
