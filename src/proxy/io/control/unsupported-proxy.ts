// Replaces a proxy that this daemon cannot control, which an upgrade with all daemons stopped leaves.

import type { Abortable, Logger } from "../../../lib/index.ts";
import { controlProtocolVersion, type ProxyHello } from "../../control-protocol.ts";
import { formatStopProxyCommand, ProxyError } from "../../errors.ts";
import type { ControlConnection } from "./control-connection.ts";
import { stopProxy } from "./stop-proxy.ts";

/** The revision of release 0.6, which a daemon attaches to and hot-restarts. */
const minProxyRevision = 8;

export function isSupportedProxy({ protocol, revision }: ProxyHello): boolean {
  return protocol === controlProtocolVersion && revision >= minProxyRevision;
}

/**
 * Stops the proxy, which closes its connections, and waits until it has released its ports.
 * @throws ProxyError `proxy_unsupported` while an upgrade verifies this daemon, because a rollback
 * must find the proxy as it was.
 */
export async function stopUnsupportedProxy(
  connection: ControlConnection,
  { pid, protocol, revision }: ProxyHello,
  options: Abortable & {
    readonly socketPath: string;
    readonly isVerifying?: boolean;
    readonly logger: Logger;
  },
): Promise<void> {
  const { socketPath, isVerifying, logger, signal } = options;
  if (isVerifying) {
    throw new ProxyError(
      "proxy_unsupported",
      `The proxy at ${socketPath} (pid ${pid}, revision ${revision}) is too old to hand over its connections to this version. Restart it, which closes them, and upgrade again: ${formatStopProxyCommand(socketPath)}`,
    );
  }
  logger.warn(
    { pid, protocol, revision },
    "replacing an unsupported proxy, closing its connections",
  );
  await stopProxy(connection, signal);
}
