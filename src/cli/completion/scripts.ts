// Completion scripts for bash, zsh and fish. They list no commands, so they never go stale: each
// passes the words up to the cursor to `skein __complete`, which prints `:files` or lines of
// `word<TAB>description`.

// macOS has bash 3.2, which lacks negative indexes and `compopt`. The options are therefore fixed:
// the function adds the space after a word itself, and bash offers files when it gets no reply.
const bash = `_skein() {
  local words last word typed kept
  # Not COMP_WORDS, which is broken at = and :. The dot keeps a last word that is empty.
  IFS=$' \\t' read -ra words <<<"\${COMP_LINE:0:COMP_POINT}."
  words=("\${words[@]//[\\"\\']/}")
  last=$((\${#words[@]} - 1))
  typed=\${words[last]%.}
  words[last]=$typed
  kept=\${typed%"$2"}
  COMPREPLY=()
  while IFS=$'\\t' read -r word _; do
    case $word in
      :files) compopt +o nospace 2>/dev/null; return 0 ;;
      *=) ;;
      *) word="$word " ;;
    esac
    COMPREPLY+=("\${word#"$kept"}")
  done < <("\${1/#\\~/$HOME}" __complete -- "\${words[@]:1}" 2>/dev/null </dev/null)
  # Without a candidate, leave the word as it is instead of offering files.
  [ \${#COMPREPLY[@]} != 0 ] || compopt +o default 2>/dev/null || COMPREPLY=("$2")
}
complete -o default -o nospace -F _skein skein
`;

const zsh = `#compdef skein
_skein() {
  local line
  local -a whole begun
  for line in \${(f)"$(\${~words[1]} __complete -- "\${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null </dev/null)"}; do
    case $line in
      :files) compset -P '--*='; _files; return ;;
      *=) begun+=($line) ;;
      *) whole+=("\${\${line//:/\\\\:}/$'\\t'/:}") ;;
    esac
  done
  _describe skein whole -- begun -S ''
}
if [[ $funcstack[1] == _skein ]]; then _skein; else compdef _skein skein; fi
`;

const fish = `function __skein_complete
  set -l words (commandline -opc)
  set -l typed (commandline -ct)
  set -l program (string replace -r '^~' $HOME -- $words[1])
  set -e words[1]
  set -l lines ($program __complete -- $words "$typed" 2>/dev/null </dev/null)
  if test "$lines" = :files
    __fish_complete_path (string replace -r '^--[^=]*=' '' -- "$typed")
  else
    string join \\n -- $lines
  end
end
complete -c skein -f -a '(__skein_complete)'
`;

export const completionScripts = { bash, zsh, fish };
