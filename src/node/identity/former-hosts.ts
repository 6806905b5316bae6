// Stores the addresses that this node has advertised and then lost.

import { z } from "zod";
import { type Logger, messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import { tryReadJson } from "../../lib/io/read-file.ts";
import type { FormerHosts } from "./address-selector.ts";

/** The list is only a preference, so neither a corrupt file nor a full disk stops the daemon. */
export function openFormerHosts(file: string, logger: Logger): FormerHosts {
  let hosts: readonly string[] = tryReadJson(file, z.array(z.string())) ?? [];
  return {
    get: () => hosts,
    set: (next) => {
      hosts = next;
      try {
        writeFileAtomicSync(file, JSON.stringify(next));
      } catch (error) {
        logger.warn(
          { file, error: messageOf(error) },
          "cannot save this node's former addresses; check the disk space and permissions",
        );
      }
    },
  };
}
