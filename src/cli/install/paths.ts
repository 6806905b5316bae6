import { serviceUnit } from "../../lib/io/service-unit.ts";

/** The paths that `skein install` creates and `skein uninstall` removes. */
export const installPaths = {
  /** Holds one folder per installed copy of the program. */
  copies: "/usr/local/lib/skein",
  /** A link to the active copy. */
  command: "/usr/local/bin/skein",
  /** A link to `command`, only on hosts whose sudo would not find that. */
  sudoCommand: "/usr/bin/skein",
  unit: serviceUnit,
  dropIns: `${serviceUnit}.d`,
  settings: "/etc/skein/daemon.env",
  run: "/run/skein",
  /** On tmpfs, and only until the daemon has joined. */
  joinToken: "/run/skein/join-token",
  cache: "/var/cache/skein",
} as const;

export const operatorGroup = "skein";
