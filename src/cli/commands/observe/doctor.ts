import type { DoctorNode, DoctorView, Finding } from "../../../api/contract/index.ts";
import { pluralize } from "../../../lib/index.ts";
import { formatBytesCompact, formatLatency } from "../../../lib/units.ts";
import { formatTable } from "../../output/table.ts";
import { exitCode } from "../../session/exit-code.ts";
import { type Session, show } from "../../session/session.ts";

/**
 * `skein doctor`: checks the nodes, their links and the production checklist. Exits with 1 on a
 * problem, but not on a warning or advice.
 */
export async function doctor(session: Session): Promise<void> {
  const view = await session.client.call("doctor", { signal: session.signal });
  show(session, view, formatReport);
  if (view.findings.some(({ severity }) => severity === "problem")) {
    session.setExitCode(exitCode.failed);
  }
}

/** The findings come last, so that a long checklist does not scroll them away. */
function formatReport(view: DoctorView): string {
  const { findings, advice } = view;
  const checklist = advice.map((item) => formatItem("advice", item)).join("");
  const problems = findings.map((finding) => formatItem(finding.severity, finding)).join("");
  const sections = [formatNodes(view), formatLinks(view), checklist, problems || summarize(view)];
  return sections.filter((section) => section !== "").join("\n");
}

function formatItem(label: string, { message, remedy }: Omit<Finding, "severity">): string {
  return `${label}: ${message}\n${remedy === "" ? "" : `    ${remedy}\n`}`;
}

/** The last line of a report without findings. */
function summarize({ advice }: DoctorView): string {
  if (advice.length === 0) return "no problems found\n";
  return `the nodes and links work, but the production checklist has ${pluralize(advice.length, "open item")}\n`;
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
