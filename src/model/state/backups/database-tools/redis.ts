// Makes Redis, Valkey or KeyDB write what it has in memory. By default it does so only once an hour.

import { shellQuote } from "../../../../lib/shell-quote.ts";
import { isRedis } from "../../../spec/database.ts";
import type { TaskTemplate } from "../../../spec/service-spec.ts";
import { sharedFunctions } from "./shell.ts";

/**
 * A server that cannot be asked needs no save if it keeps a log, or is not running yet. One without
 * save points is a cache, which must not find a snapshot at its next start. A save that is already
 * under way lacks the latest writes, so the script waits for its turn.
 */
const script = String.raw`
configured() { [ ! -r "$config" ] || sed -n "s/^ *$1  *[\"']\{0,1\}\([^\"']*\).*/\1/p" "$config" | tail -n 1; }
eval "port=$SKEIN_PORT password=$SKEIN_PASSWORD config=$SKEIN_CONFIG_FILE"
[ -n "$port" ] || port=$(configured port)
[ -n "$port" ] || port=$(setting REDIS_PORT_NUMBER VALKEY_PORT_NUMBER)
[ -n "$port" ] || port=6379
cli=$(command -v redis-cli || command -v valkey-cli || command -v keydb-cli)
ask() { "$cli" -p "$port" "$@" 2>&1; }
has() { case $answer in *"$1"*) return 0; esac; return 1; }
try() {
  if [ -n "$1" ]; then export REDISCLI_AUTH="$1" VALKEYCLI_AUTH="$1"; fi
  answer=$(ask info persistence)
  has rdb_bgsave_in_progress
}
pause() { sleep 0.2 2>/dev/null || sleep 1; }
is_running() {
  for file in /proc/[0-9]*/comm; do
    read -r name <"$file" && case $name in redis-server | valkey-server | keydb-server) return 0; esac
  done 2>/dev/null
  return 1
}
answer="The image lacks redis-cli."
if [ -z "$cli" ] || ! { try "" || try "$password" || try "$(configured requirepass)" ||
  try "$(setting REDIS_PASSWORD VALKEY_PASSWORD)"; }; then
  is_running || exit 0
  [ -z "$(find /data "$@" -xdev -maxdepth 3 -name '*.aof' 2>/dev/null)" ] || exit 0
  fail "$answer"
fi
if has aof_enabled:1; then exit 0; fi
if [ "$(ask config get save)" = save ]; then exit 0; fi
until answer=$(ask bgsave); has 'saving started'; do
  has 'in progress' || has 'child process is active' || has LOADING || fail "$answer"
  pause
done
while answer=$(ask info persistence); has rdb_bgsave_in_progress:1; do pause; done
has rdb_last_bgsave_status:ok || fail "BGSAVE has failed. The server's log says why."
`;

/** The variables in which the images of Redis Stack, Bitnami and Valkey take options. */
const optionVariables = ["REDIS_ARGS", "REDIS_EXTRA_FLAGS", "VALKEY_EXTRA_FLAGS"];
const shellWord = String.raw`(?:\\.|"[^"]*"|'[^']*'|\$\([^)]*\)|[^\s;&|"'])+`;

/** Undefined if the container runs no such server, or one that needs no save. */
export function redisSaveHook(container: TaskTemplate) {
  if (!isRedis(container)) return undefined;
  const line = toCommandLine(container);
  const optionOf = (name: string) => new RegExp(`--${name}'?\\s+(${shellWord})`).exec(line)?.[1];
  const hasLog = /^["']?yes["']?$/.test(optionOf("appendonly") ?? "");
  if (hasLog || line.includes("--sentinel")) return undefined;
  const targets = container.mounts.map(({ target }) => target);
  return {
    command: ["/bin/sh", "-c", `${sharedFunctions}${script}`, "redis", ...targets],
    // Engines log the arguments of a command, but not its variables.
    environment: {
      SKEIN_PORT: optionOf("port") ?? "",
      SKEIN_PASSWORD: optionOf("requirepass") ?? "",
      SKEIN_CONFIG_FILE: /[\w./-]+\.conf\b/.exec(line)?.[0] ?? "",
    },
  };
}

/** The server's options in the syntax of a shell, since a script may take them from a variable or file. */
function toCommandLine({ entrypoint = [], command = [], environment }: TaskTemplate): string {
  const words = [...entrypoint, ...command];
  const hasOptions = (word: string) => /(?:^|\s)--[\w-]+\s/.test(word) || word.includes("-server ");
  const quoted = words.map((word) => (hasOptions(word) ? word : shellQuote(word)));
  return [...quoted, ...optionVariables.map((name) => environment[name] ?? "")].join(" ");
}
