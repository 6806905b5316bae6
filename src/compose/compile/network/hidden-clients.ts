import { isLoopback } from "../../../model/spec/network/port-address.ts";
import type { PortSpec, Position } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";

/** Servers that commonly do for private addresses what they must not do for everybody. */
const trusting: ReadonlyMap<number, string> = new Map([
  [25, "a mail server"],
  [465, "a mail server"],
  [587, "a mail server"],
  [53, "a name server"],
  [3128, "a web proxy"],
]);

/** Behind the proxy all callers have a private address. Under Compose they keep their own. */
export function noticeHiddenClients(
  ports: readonly { readonly port: PortSpec; readonly position: Position }[],
  diagnostics: Diagnostics,
): void {
  for (const { port, position } of ports) {
    if (isLoopback(port.address) || port.proxyProtocol !== undefined) continue;
    const server = port.mode === "ingress" ? trusting.get(port.target) : undefined;
    if (server !== undefined) {
      const what = `all clients of this port seem to come from a private address, so ${server} that trusts those serves anybody`;
      diagnostics.notice(
        position,
        what,
        "with `mode: host` it sees their own; `x-proxy-protocol` tells one that reads it",
      );
    } else if (port.mode === "host" && port.published === 80 && port.protocol === "tcp") {
      const what =
        "clients of the daemons' HTTP port seem to come from a private address, also in mode `host`";
      const hint = "read `X-Forwarded-For`, or start the daemons with another `--http-port`";
      diagnostics.notice(position, what, hint);
    }
  }
}
