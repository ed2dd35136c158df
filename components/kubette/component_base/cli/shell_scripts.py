"""Pure: the completion scripts of the four shells, and what help says about each.

Each script passes the words up to the cursor to the program's `__complete`, and shows the candidates that it prints. If
there are none, the script offers files, unless the program forbids that. The scripts need nothing but the shell.
"""

from enum import IntEnum

SHELLS = ("bash", "fish", "powershell", "zsh")


class Directive(IntEnum):
    """Tells the shell what it may offer besides the candidates. The names and numbers are cobra's."""

    Default = 0  # files
    NoFileComp = 4


_BASH = r"""# bash completion for @NAME@

__@NAME@_complete()
{
    # The words as typed: bash itself also splits at = and :, which are parts of ours.
    local typed=${COMP_LINE:0:COMP_POINT} line directive longest=0 words=() found=()
    read -ra words <<<"$typed"
    [[ $typed == *[[:space:]] ]] && words+=("")
    while IFS= read -r line; do
        found+=("$line")
    done < <("${words[0]}" @QUESTION@ "${words[@]:1}" 2>/dev/null)
    COMPREPLY=()
    ((${#found[@]})) || return
    directive=${found[${#found[@]} - 1]#:}
    unset "found[${#found[@]} - 1]"
    if ((directive & 4)); then
        compopt +o default
    fi
    # bash replaces only what follows the = of a flag.
    [[ ${words[${#words[@]} - 1]} == -*=* ]] && found=("${found[@]#*=}")
    if ((${#found[@]} == 1)); then
        COMPREPLY=("${found[0]%%$'\t'*}")
        return
    fi
    for line in "${found[@]}"; do
        line=${line%%$'\t'*}
        ((${#line} > longest)) && longest=${#line}
    done
    for line in "${found[@]}"; do
        if [[ $line == *$'\t'* ]]; then
            printf -v line "%-${longest}s  (%s)" "${line%%$'\t'*}" "${line#*$'\t'}"
        fi
        COMPREPLY+=("$line")
    done
}

complete -o default -F __@NAME@_complete @NAME@
"""

_ZSH = r"""#compdef @NAME@

_@NAME@()
{
    local line
    local -a answer candidates
    answer=("${(@f)$("${(@Q)words[1]}" @QUESTION@ "${(@Q)words[2,CURRENT]}" 2>/dev/null)}")
    for line in "${(@)answer[1,-2]}"; do
        candidates+=("${${line%%$'\t'*}//:/\\:}${${line:#^*$'\t'*}:+:${line#*$'\t'}}")
    done
    if (($#candidates)); then
        _describe completions candidates
    elif ((!(${answer[-1]#:} & 4))); then
        _files
    fi
}

# Either this file is the function (found in $fpath), or it is sourced.
if [[ ${funcstack[1]} == _@NAME@ ]]; then
    _@NAME@ "$@"
elif (($+functions[compdef])); then
    compdef _@NAME@ @NAME@
fi
"""

_FISH = r"""# fish completion for @NAME@

function __@NAME@_complete
    set -l words (commandline -opc)
    set -l begun (commandline -ct)
    set -l answer ($words[1] @QUESTION@ $words[2..-1] "$begun" 2>/dev/null)
    if test (count $answer) -gt 1
        printf '%s\n' $answer[1..-2]
    else if test "$answer[1]" = ":0"
        __fish_complete_path "$begun"
    end
end

complete --command @NAME@ --erase
complete --command @NAME@ --no-files --arguments '(__@NAME@_complete)'
"""

_POWERSHELL = r"""# powershell completion for @NAME@

Register-ArgumentCompleter -Native -CommandName '@NAME@' -ScriptBlock {
    param($begun, $line, $cursor)
    $words = @($line.CommandElements | Where-Object { $_.Extent.EndOffset -lt $cursor } |
        ForEach-Object { $_.ToString() })
    $program, $rest = $words
    # An empty argument gets lost on its way to a program before PowerShell 7.3.
    $legacy = $PSVersionTable.PSVersion -lt [version]'7.3.0' -or $PSNativeCommandArgumentPassing -eq 'Legacy'
    $empty = if ($legacy) { '""' } else { '' }
    $last = if ($begun -eq '') { $empty } else { $begun }
    $answer = @(& $program @QUESTION@ @rest $last 2>$null)
    foreach ($each in ($answer | Select-Object -SkipLast 1)) {
        $name, $text = $each.Split("`t", 2)
        if (-not $text) { $text = $name }
        [System.Management.Automation.CompletionResult]::new($name, $name, 'ParameterValue', $text)
    }
}
"""

_SCRIPTS = {"bash": _BASH, "zsh": _ZSH, "fish": _FISH, "powershell": _POWERSHELL}


def script(shell: str, name: str, question: str) -> str:
    return _SCRIPTS[shell].replace("@NAME@", name).replace("@QUESTION@", question)


_SESSION = "Try it in this shell:"
_EVERY = "Install it for good:"
_RESTART = "Shells that are already open do not read the new file."
_EXPLANATIONS = {
    "bash": f"""Print a script that makes Tab complete commands and flags in bash.

The script needs only bash, but it is the package bash-completion that loads the directories below.

{_SESSION}

	source <(@NAME@ completion bash)

{_EVERY}

#### On Linux, as root:

	@NAME@ completion bash > /etc/bash_completion.d/@NAME@

#### On macOS, with Homebrew:

	@NAME@ completion bash > $HOMEBREW_PREFIX/etc/bash_completion.d/@NAME@

{_RESTART}""",
    "zsh": f"""Print a script that makes Tab complete commands and flags in zsh.

zsh uses such scripts only if your ~/.zshrc has this line:

	autoload -U compinit; compinit

{_SESSION}

	source <(@NAME@ completion zsh)

{_EVERY}

#### On Linux:

	@NAME@ completion zsh > "${{fpath[1]}}/_@NAME@"

#### On macOS, with Homebrew:

	@NAME@ completion zsh > $HOMEBREW_PREFIX/share/zsh/site-functions/_@NAME@

{_RESTART}""",
    "fish": f"""Print a script that makes Tab complete commands and flags in fish.

{_SESSION}

	@NAME@ completion fish | source

{_EVERY}

	@NAME@ completion fish > ~/.config/fish/completions/@NAME@.fish

{_RESTART}""",
    "powershell": f"""Print a script that makes Tab complete commands and flags in PowerShell.

{_SESSION}

	@NAME@ completion powershell | Out-String | Invoke-Expression

Put that line into the file $PROFILE to keep it.""",
}


def explanation(shell: str, name: str) -> str:
    """Return the DESCRIPTION of `help completion SHELL`."""
    return _EXPLANATIONS[shell].replace("@NAME@", name)
