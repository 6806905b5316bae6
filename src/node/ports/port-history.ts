// What a node remembers of its host's ports. It is on disk, because after a reboot Skein may start
// before the programs that own them.

import { z } from "zod";
import { Cell, type Logger, messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import type { ListenAddress } from "../../lib/io/inherited-sockets.ts";
import { tryReadJson } from "../../lib/io/read-file.ts";
import { parseBindAddress } from "../../model/spec/network/port-address.ts";

const hostPortSchema = z.object({
  protocol: z.enum(["tcp", "udp"]),
  published: z.int(),
  /** Absent for all addresses. */
  address: z.string().optional(),
});

const historySchema = z.object({
  /** `wasPublished`: a service had the port on this node before SSH was known to want it. */
  ssh: z.array(hostPortSchema.extend({ wasPublished: z.boolean() })).readonly(),
  /** The ports that another process held when `namespace` asked for them. */
  foreign: z.array(hostPortSchema.extend({ namespace: z.string() })).readonly(),
});

export type HostPort = Readonly<z.infer<typeof hostPortSchema>>;
export type PortHistory = Readonly<z.infer<typeof historySchema>>;

export function toHostPort({ protocol, host, port }: ListenAddress): HostPort {
  const address = parseBindAddress(host);
  return { protocol, published: port, ...(address && { address }) };
}

/** Reads the history, and saves each change to it. */
export function openPortHistory(file: string, logger: Logger): Cell<PortHistory> {
  const stored = tryReadJson(file, historySchema, (error) =>
    logger.warn(
      { file, error: messageOf(error) },
      "cannot read which ports the host's programs use, and will detect them again; check that those programs run",
    ),
  );
  const history = new Cell<PortHistory>(stored ?? { ssh: [], foreign: [] });
  history.subscribe(() => {
    try {
      writeFileAtomicSync(file, JSON.stringify(history.get()));
    } catch (error) {
      logger.warn(
        { file, error: messageOf(error) },
        "cannot save which ports the host's programs use; check the data directory's disk space and permissions",
      );
    }
  });
  return history;
}
