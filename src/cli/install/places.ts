import { serviceUnit } from "../../lib/io/service-unit.ts";

/** All that `skein install` puts on a machine, and `skein uninstall` takes away. */
export const places = {
  /** A folder for each copy of the program. */
  copies: "/usr/local/lib/skein",
  /** A link into the copy that counts. */
  command: "/usr/local/bin/skein",
  unit: serviceUnit,
  dropIns: `${serviceUnit}.d`,
  settings: "/etc/skein/daemon.env",
  run: "/run/skein",
  /** In memory, and only until the daemon has joined. */
  joinToken: "/run/skein/join-token",
  cache: "/var/cache/skein",
} as const;

export const operatorGroup = "skein";
