import { existsSync } from "node:fs";
import { isAbsolute } from "node:path";
import { findProgram } from "../src/lib/io/find-program.ts";
import { type Tier, tiers } from "./test-tiers.ts";

/** The Debian packages that each tier adds, and a program or file that shows one to be installed. */
const packages: Readonly<Record<Tier, Readonly<Record<string, string>>>> = {
  fast: {},
  ci: {
    "docker.io": "dockerd",
    git: "git",
    iptables: "iptables",
    iproute2: "ip",
    "busybox-static": "/bin/busybox",
    "docker-registry": "/usr/bin/docker-registry",
    nftables: "nft",
    tcpdump: "/usr/bin/tcpdump",
    gcc: "/usr/bin/gcc",
    "gcc-x86-64-linux-gnu": "x86_64-linux-gnu-gcc",
    "gcc-aarch64-linux-gnu": "aarch64-linux-gnu-gcc",
    "libc6-dev": "/usr/include/netdb.h",
    "musl-tools": "/usr/bin/musl-gcc",
    "btrfs-progs": "mkfs.btrfs",
    restic: "/usr/bin/restic",
    "openssh-server": "/usr/sbin/sshd",
  },
  full: {
    bubblewrap: "bwrap",
    acl: "setfacl",
    attr: "setfattr",
    "libcap2-bin": "/sbin/setcap",
    "docker-compose": "/usr/bin/docker-compose",
    pebble: "/usr/bin/pebble",
    prometheus: "/usr/bin/prometheus",
    chromium: "/usr/bin/chromium",
    curl: "/usr/bin/curl",
    "bind9-dnsutils": "/usr/bin/dig",
    bind9: "/usr/sbin/named",
    lexicon: "/usr/bin/lexicon",
    publicsuffix: "/usr/share/publicsuffix/effective_tld_names.dat",
    "python3-dnspython": "/usr/lib/python3/dist-packages/dns",
    haproxy: "/usr/sbin/haproxy",
    keepalived: "/usr/sbin/keepalived",
    jq: "/usr/bin/jq",
    openssl: "/usr/bin/openssl",
    tmux: "/usr/bin/tmux",
    "qemu-user": "/usr/bin/qemu-aarch64",
    python3: "/usr/bin/python3",
  },
  long: {
    "apache2-utils": "/usr/bin/htpasswd",
    e2fsprogs: "/sbin/mke2fs",
    fish: "/usr/bin/fish",
    glewlwyd: "/usr/bin/glewlwyd",
    // Otherwise Glewlwyd's package would try to set up a database in MariaDB.
    "dbconfig-sqlite3": "/usr/share/dbconfig-common/internal/dbc-sqlite3",
    gnupg: "/usr/bin/gpg-agent",
    "golang-go": "/usr/bin/go",
    "dpkg-dev": "/usr/bin/dpkg-scanpackages",
    mmdebstrap: "/usr/bin/mmdebstrap",
    "mosquitto-clients": "/usr/bin/mosquitto_sub",
    nginx: "/usr/sbin/nginx",
    "nghttp2-client": "/usr/bin/h2load",
    "openssh-client": "/usr/bin/ssh",
    postgresql: "/usr/bin/pg_ctlcluster",
    "postgresql-client": "/usr/bin/psql",
    "qemu-system-x86": "/usr/bin/qemu-system-x86_64",
    ufw: "/usr/sbin/ufw",
    zsh: "/usr/bin/zsh",
  },
};

/** Whether an absolute path exists, or a program is on the PATH. */
export function isInstalled(file: string): boolean {
  if (isAbsolute(file)) return existsSync(file);
  return findProgram(file, process.env["PATH"] ?? "") !== undefined;
}

/** The missing packages of a tier and those below it. */
export function findMissingPackages(tier: Tier): readonly string[] {
  return tiers
    .slice(0, tiers.indexOf(tier) + 1)
    .flatMap((each) => Object.entries(packages[each]))
    .filter(([, file]) => !isInstalled(file))
    .map(([name]) => name);
}

/** Why the long tests cannot run here; undefined when they can. */
export function longPackagesMissing(): string | undefined {
  const missing = findMissingPackages("long");
  return missing.length === 0 ? undefined : `needs Debian's ${missing.join(", ")}`;
}

/** Why the Debian test hosts cannot be built here; undefined when they can. */
export function debianHostPackagesMissing(): string | undefined {
  const builders = findMissingPackages("long").filter(
    (name) => name === "mmdebstrap" || name === "dpkg-dev",
  );
  const missing = [...findMissingPackages("full"), ...builders];
  return missing.length === 0 ? undefined : `needs Debian's ${missing.join(", ")}`;
}

/** An sshd option. Without it, Bash runs the user's `.bashrc` before each remote command. */
export const sshdWithoutHome = "SetEnv=HOME=/nonexistent";
