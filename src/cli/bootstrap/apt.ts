// The shell script that installs Debian packages on a host.

/** A new server's first cloud-init or unattended upgrade can take several minutes. */
const maxWaitSeconds = 600;
const maxPauseSeconds = 8;
/** Begins each line that the script prints while it waits. */
const waitingTag = "waiting: ";

/**
 * Runs apt-get, and repeats it while another program holds one of apt's locks. apt's own
 * `DPkg::Lock::Timeout` does not cover the locks of the package lists and of the downloads.
 *
 * apt's output is held back, so that a lost connection cannot end it halfway by SIGPIPE. The line
 * that is printed before each pause does end the script then, while nothing is being changed.
 */
const aptFunction = `waited=0
run_apt() {
  pause=1
  until output=$(LC_ALL=C apt-get "$@" 2>&1 </dev/null 9>&-); do
    lock=$(printf '%s\\n' "$output" | sed -n 's/^E: \\(Could not get lock .*\\)/\\1/p')
    [ -n "$lock" ] || return 1
    if [ $waited -ge ${maxWaitSeconds} ]; then
      echo "apt is still locked after ${maxWaitSeconds / 60} minutes. Let that program finish, or stop it: $lock" >&2
      exit 1
    fi
    echo "${waitingTag}$lock"
    sleep $pause
    waited=$((waited + pause))
    [ $pause -ge ${maxPauseSeconds} ] || pause=$((pause * 2))
  done
}`;

export function formatAptScript(
  packages: readonly string[],
  { withRecommends }: { readonly withRecommends: boolean },
): string {
  const flags = withRecommends ? "" : "--no-install-recommends";
  // An update fails if any source does. The installation then reports what it cannot get.
  return `${aptFunction}
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l
run_apt update || true
run_apt install -y --no-remove ${flags} ${packages.join(" ")} ||
  { printf '%s\\n' "$output" | tail -n 20 >&2; exit 1; }`;
}

/** Returns apt's last message about a lock in the script's output, which names the holder. */
export function findAwaitedLock(output: string): string | undefined {
  return output
    .split("\n")
    .findLast((line) => line.startsWith(waitingTag))
    ?.slice(waitingTag.length);
}
