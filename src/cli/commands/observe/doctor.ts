import type { DoctorNode, DoctorView } from "../../../api/contract/index.ts";
import { formatBytesCompact, formatLatency } from "../../../lib/units.ts";
import { formatTable } from "../../output/table.ts";
import { exitCode } from "../../session/exit-code.ts";
import { type Session, show } from "../../session/session.ts";

/** `skein doctor`: checks the nodes and the links between them. Exits with 1 on a problem. */
export async function doctor(session: Session): Promise<void> {
  const view = await session.client.call("doctor", { signal: session.signal });
  show(session, view, formatReport);
  if (view.findings.some(({ severity }) => severity === "problem")) {
    session.setExitCode(exitCode.failed);
  }
}

function formatReport(view: DoctorView): string {
  const { findings } = view;
  const lines = findings.map(
    ({ severity, message, remedy }) =>
      `${severity}: ${message}\n${remedy === "" ? "" : `    ${remedy}\n`}`,
  );
  const end = lines.length === 0 ? "no problems found\n" : lines.join("");
  return `${formatNodes(view)}\n${formatLinks(view)}\n${end}`;
}

function formatNodes({ nodes }: DoctorView): string {
  return formatTable(
    ["NODE", "VERSION", "ENGINE", "DISK SYNC", "DISK FREE", "CLOCK", "DISCOVERY"],
    nodes.map((node) =>
      node.error === null
        ? [
            node.name,
            node.version,
            node.engine || "not responding",
            node.diskSyncMs === null ? "fails" : formatLatency(node.diskSyncMs),
            node.diskFreeBytes === null ? "-" : formatBytesCompact(node.diskFreeBytes),
            node.clockAheadMs === null ? "-" : formatOffset(node.clockAheadMs),
            formatDiscovery(node),
          ]
        : [node.name, "no response", "-", "-", "-", "-", "-"],
    ),
  );
}

function formatDiscovery({ names }: DoctorNode): string {
  if (names === undefined) return "-";
  const { way: backend, untried } = names;
  return backend === "off" || untried === null ? backend : `${backend} (not tested: ${untried})`;
}

/** Formats the matrix of round-trip times between nodes. */
function formatLinks({ nodes, links }: DoctorView): string {
  const names = nodes.map(({ name }) => name);
  const cells = new Map(
    links.map(({ from, to, isUp, roundTripMs }) => [
      `${from} ${to}`,
      isUp && roundTripMs !== null ? formatLatency(roundTripMs) : "FAILS",
    ]),
  );
  return formatTable(
    ["FROM \\ TO", ...names],
    names.map((from) => [
      from,
      ...names.map((to) => (from === to ? "." : (cells.get(`${from} ${to}`) ?? "?"))),
    ]),
  );
}

function formatOffset(ms: number): string {
  const rounded = Math.round(ms);
  return `${rounded >= 0 ? "+" : ""}${rounded}ms`;
}
