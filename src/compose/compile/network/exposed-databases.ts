// Warns about database ports that are published on all addresses without the file saying so.

import { findDatabaseName } from "../../../model/spec/network/database-ports.ts";
import { formatRequestedPorts } from "../../../model/spec/network/port-claims.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { PositionedPort } from "./compile-ports.ts";

/** Under Compose, `5432:5432` opens one host, often a laptop. Here it opens every server. */
export function reportExposedDatabases(
  ports: readonly PositionedPort[],
  diagnostics: Diagnostics,
): void {
  for (const { port, position, hasWrittenAddress } of ports) {
    const database = findDatabaseName(port.target);
    if (database === undefined || hasWrittenAddress || port.protocol !== "tcp") continue;
    const nodes = port.mode === "ingress" ? "every node" : "its task's node";
    const message = `the ${database} port ${port.target} is published on all addresses of ${nodes}`;
    const withAddress = (address: string) =>
      port.mode === "host" && port.published !== undefined
        ? `host_ip: ${address}`
        : `${address}:${formatRequestedPorts(port) ?? ""}:${port.target}`;
    const hint = `other services need no published port, so remove it, or keep it private with \`${withAddress("127.0.0.1")}\`; if it is meant to be public, write \`${withAddress("0.0.0.0")}\``;
    diagnostics.advisory(position, message, hint);
  }
}
