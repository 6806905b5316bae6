import type { DoctorNode, DoctorView } from "../../../api/contract/index.ts";
import { formatBytesCompact, formatLatency } from "../../../lib/units.ts";
import { table } from "../../output/table.ts";
import { exitCode } from "../../session/exit-code.ts";
import { type Session, show } from "../../session/session.ts";

/** `skein doctor`: checks the nodes and the links between them. Exits with 1 on a problem. */
export async function doctor(session: Session): Promise<void> {
  const view = await session.client.call("doctor", { signal: session.signal });
  show(session, view, doctorText);
  if (view.findings.some(({ severity }) => severity === "problem")) {
    session.setExitCode(exitCode.failed);
  }
}

function doctorText(view: DoctorView): string {
  const { findings } = view;
  const lines = findings.map(
    ({ severity, message, remedy }) =>
      `${severity}: ${message}\n${remedy === "" ? "" : `    ${remedy}\n`}`,
  );
  const end = lines.length === 0 ? "no problems found\n" : lines.join("");
  return `${nodesText(view)}\n${linksText(view)}\n${end}`;
}

function nodesText({ nodes }: DoctorView): string {
  return table(
    ["NODE", "VERSION", "ENGINE", "DISK SYNC", "DISK FREE", "CLOCK", "DISCOVERY"],
    nodes.map((node) =>
      node.error === null
        ? [
            node.name,
            node.version,
            node.engine || "not responding",
            node.diskSyncMs === null ? "fails" : formatLatency(node.diskSyncMs),
            node.diskFreeBytes === null ? "-" : formatBytesCompact(node.diskFreeBytes),
            node.clockAheadMs === null ? "-" : signed(node.clockAheadMs),
            namesText(node),
          ]
        : [node.name, "no response", "-", "-", "-", "-", "-"],
    ),
  );
}

function namesText({ names }: DoctorNode): string {
  if (names === undefined) return "-";
  const { way, untried } = names;
  return way === "off" || untried === null ? way : `${way} (not tested: ${untried})`;
}

/** Formats the matrix of round-trip times between nodes. */
function linksText({ nodes, links }: DoctorView): string {
  const names = nodes.map(({ name }) => name);
  const cells = new Map(
    links.map(({ from, to, isUp, roundTripMs }) => [
      `${from} ${to}`,
      isUp && roundTripMs !== null ? formatLatency(roundTripMs) : "FAILS",
    ]),
  );
  return table(
    ["FROM \\ TO", ...names],
    names.map((from) => [
      from,
      ...names.map((to) => (from === to ? "." : (cells.get(`${from} ${to}`) ?? "?"))),
    ]),
  );
}

function signed(ms: number): string {
  const rounded = Math.round(ms);
  return `${rounded >= 0 ? "+" : ""}${rounded}ms`;
}
