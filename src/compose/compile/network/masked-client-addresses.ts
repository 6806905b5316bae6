// Warns about ports on which the proxy hides client addresses from a server that relies on them.

import { isLoopback } from "../../../model/spec/network/port-address.ts";
import type { PortSpec, Position } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";

/** Servers that commonly trust private addresses, by port. */
const addressTrustingServers: ReadonlyMap<number, string> = new Map([
  [25, "a mail server"],
  [465, "a mail server"],
  [587, "a mail server"],
  [53, "a DNS server"],
  [3128, "a web proxy"],
]);

/** Behind the proxy, every client has a private address. Under Compose, each keeps its own. */
export function reportMaskedClients(
  ports: readonly { readonly port: PortSpec; readonly position: Position }[],
  diagnostics: Diagnostics,
): void {
  for (const { port, position } of ports) {
    if (isLoopback(port.address) || port.proxyProtocol !== undefined) continue;
    const server = port.mode === "ingress" ? addressTrustingServers.get(port.target) : undefined;
    if (server !== undefined) {
      const message = `all clients of this port appear to come from a private address, so ${server} that trusts private addresses serves everyone`;
      diagnostics.notice(
        position,
        message,
        "use `mode: host` to preserve client addresses, or `x-proxy-protocol` if the server supports it",
      );
    } else if (port.mode === "host" && port.published === 80 && port.protocol === "tcp") {
      const message =
        "clients of the daemons' HTTP port appear to come from a private address, even in mode `host`";
      const hint = "read `X-Forwarded-For`, or start the daemons with another `--http-port`";
      diagnostics.notice(position, message, hint);
    }
  }
}
