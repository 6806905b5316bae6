import t from "tap";
import {
  type CheckedNode,
  diagnose,
  type NodeCheckResult,
} from "../../../src/features/diagnostics/doctor/io/diagnose.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { clusterNode } from "../../builders.ts";

const names = ["n1", "n2", "n3"];
const self = nodeId("n1");

type Link = NodeCheckResult["links"][number];

function healthy(name: string, overrides: Partial<NodeCheckResult> = {}): CheckedNode {
  const links = names
    .filter((other) => other !== name)
    .map((other): Link => ({ to: nodeId(other), roundTripMs: 2, clockAheadMs: 0, port: "open" }));
  const result: NodeCheckResult = {
    version: "0.1.0",
    engine: "docker 20.10",
    engineError: null,
    diskSyncMs: 2,
    diskFreeBytes: 90,
    diskCapacityBytes: 100,
    forwardsPackets: true,
    portProblems: [],
    warnings: [],
    warningReasons: [],
    leftovers: [],
    programs: {},
    isDataHiddenFromEngine: false,
    names: { names: { way: "nftables", problems: [], isChosen: false } },
    links,
    ...overrides,
  };
  return { node: clusterNode(name), result };
}

function unreachable(name: string): CheckedNode {
  return { node: clusterNode(name), error: "timed out" };
}

/** A healthy result with one link changed. */
function withLink(name: string, to: string, change: Partial<Link>): CheckedNode {
  const each = healthy(name);
  if (!("result" in each)) throw new Error("expected a result");
  const links = each.result.links.map((link) => (link.to === to ? { ...link, ...change } : link));
  return healthy(name, { links });
}

const noResponse = { roundTripMs: null, clockAheadMs: null } as const;

t.test("a healthy cluster has no findings", async (t) => {
  const view = diagnose(
    names.map((name) => healthy(name)),
    self,
  );
  t.strictSame(view.findings, []);
  t.equal(view.links.length, 6);
  t.equal(view.by, "n1");
});

const cases: readonly {
  readonly title: string;
  readonly nodes: readonly CheckedNode[];
  readonly findings: readonly (readonly [severity: string, message: RegExp, remedy: RegExp])[];
}[] = [
  {
    title: "an engine that cannot see the data directory is reported",
    nodes: [healthy("n1"), healthy("n2", { isDataHiddenFromEngine: true }), healthy("n3")],
    findings: [["warning", /engine on n2 cannot see the data directory/, /replace the snap/]],
  },
  {
    title: "an MTU black hole is named in place of the daemon behind it",
    nodes: [
      ...["n1", "n2"].map((name) => withLink(name, "n3", { ...noResponse, blackHoleMtu: 1280 })),
      unreachable("n3"),
    ],
    findings: [["problem", /black hole between n3 and n1, n2: .* 1280 bytes/, /on n3 .*mtu 1280/]],
  },
  {
    title: "an MTU black hole explains the timeouts in both directions of its path",
    nodes: [
      healthy("n1"),
      withLink("n2", "n3", { ...noResponse, blackHoleMtu: 1400 }),
      withLink("n3", "n2", {
        ...noResponse,
        dataPathProblem: "No answer.",
        isDataPathTimeout: true,
      }),
    ],
    findings: [["problem", /black hole between n2 and n3/, /on n2 or n3 .*mtu 1400/]],
  },
  {
    title: "a link that is broken in one direction names both ends and the port",
    nodes: [
      healthy("n1"),
      withLink("n2", "n3", { ...noResponse, port: "timed_out" }),
      healthy("n3"),
    ],
    findings: [
      ["problem", /n2 cannot reach n3: the connection to n3:7946 timed out/, /firewall of n3/],
    ],
  },
  {
    title: "a node that is down gets one finding, not one per peer",
    nodes: [
      withLink("n1", "n3", { ...noResponse, port: "unreachable" }),
      withLink("n2", "n3", { ...noResponse, port: "timed_out" }),
      unreachable("n3"),
    ],
    findings: [["problem", /No node can reach n3\./, /check that n3 is up/]],
  },
  {
    title: "an open port without a response points to the daemon",
    nodes: [
      withLink("n1", "n3", { ...noResponse, port: "open" }),
      withLink("n2", "n3", { ...noResponse, port: "open" }),
      unreachable("n3"),
    ],
    findings: [["problem", /No node can reach n3's daemon/, /daemon's log on n3/]],
  },
  {
    title: "a node that only the local node cannot reach points to their link",
    nodes: [
      withLink("n1", "n3", { ...noResponse, port: "timed_out" }),
      healthy("n2"),
      unreachable("n3"),
    ],
    findings: [["problem", /n1 cannot reach n3, but n2 can/, /between n1 and n3/]],
  },
  {
    title: "an outbound-only node is a warning, not a problem",
    nodes: [withLink("n1", "n3", { port: "timed_out" }), healthy("n2"), healthy("n3")],
    findings: [["warning", /n1 cannot open a connection to n3/, /can only make outbound/]],
  },
  {
    title: "a proxy timeout is not blamed on the clocks",
    nodes: [
      withLink("n1", "n3", {
        dataPathProblem: "No answer from 10.0.0.3:7946 within 5000 ms.",
        isDataPathTimeout: true,
      }),
      healthy("n2"),
      healthy("n3"),
    ],
    findings: [
      ["problem", /proxied from n1 to tasks on n3: No answer/, /^The proxy on n3 is hung/],
    ],
  },
  {
    title: "data path failures are grouped by target and cause",
    nodes: [
      withLink("n1", "n3", { dataPathProblem: "certificate has expired" }),
      withLink("n2", "n3", { dataPathProblem: "certificate has expired" }),
      withLink("n3", "n1", { dataPathProblem: "The connection was closed." }),
    ],
    findings: [
      [
        "problem",
        /proxied from n1, n2 to tasks on n3: certificate has expired/,
        /Compare the nodes' clocks/,
      ],
      ["problem", /proxied from n3 to tasks on n1: The connection was closed/, /clocks/],
    ],
  },
  {
    title: "a stopped engine, a full disk and a read-only disk are problems",
    nodes: [
      healthy("n1", { engineError: "connect ENOENT", engine: "" }),
      healthy("n2", { diskFreeBytes: 2 }),
      healthy("n3", { diskSyncMs: null }),
    ],
    findings: [
      ["problem", /engine on n1 is not responding: connect ENOENT/, /Start the engine/],
      ["problem", /disk of n2 is 98% full/, /Free space/],
      ["problem", /data directory of n3 is not writable/, /read-only/],
    ],
  },
  {
    title: "a disk that raises an alert is a warning",
    nodes: [healthy("n1", { diskFreeBytes: 8 }), healthy("n2"), healthy("n3")],
    findings: [["warning", /disk of n1 is 92% full/, /Free space/]],
  },
  {
    title: "a slow disk and disabled IP forwarding are warnings",
    nodes: [
      healthy("n1", { diskSyncMs: 450 }),
      healthy("n2", { forwardsPackets: false }),
      healthy("n3", { forwardsPackets: false, engine: "process 6" }),
    ],
    findings: [
      ["warning", /disk of n1 takes 450 ms/, /faster/],
      ["warning", /IP forwarding is disabled on n2/, /ip_forward=1/],
    ],
  },
  {
    title: "a port used by another process is a problem",
    nodes: [
      healthy("n1"),
      healthy("n2", { portProblems: ["Port 8080 is taken by another process."] }),
      healthy("n3"),
    ],
    findings: [["problem", /n2 cannot serve a port: Port 8080 is taken/, /retries every second/]],
  },
  {
    title: "a node's own warnings are passed on",
    nodes: [healthy("n1"), healthy("n2", { warnings: ["a copy was started"] }), healthy("n3")],
    findings: [["problem", /^n2: a copy was started$/, /^$/]],
  },
  {
    title: "a small clock skew is a warning, and a large one a problem",
    nodes: [
      healthy("n1", {
        links: [
          { to: nodeId("n2"), roundTripMs: 1, clockAheadMs: -2_500, port: "open" },
          { to: nodeId("n3"), roundTripMs: 1, clockAheadMs: 90_000, port: "open" },
        ],
      }),
      healthy("n2"),
      healthy("n3"),
    ],
    findings: [
      ["warning", /clock of n2 is 2\.5 s behind that of n1/, /NTP/],
      ["problem", /clock of n3 is 90 s ahead of/, /NTP/],
    ],
  },
  {
    title: "mixed versions are a warning",
    nodes: [healthy("n1"), healthy("n2", { version: "0.2.0" }), healthy("n3")],
    findings: [["warning", /0\.1\.0 \(n1, n3\); 0\.2\.0 \(n2\)/, /rolling upgrade/]],
  },
];

for (const { title, nodes, findings } of cases) {
  t.test(title, async (t) => {
    const found = diagnose(nodes, self).findings;
    t.equal(found.length, findings.length, JSON.stringify(found));
    findings.forEach(([severity, message, remedy], i) => {
      t.match(found[i], { severity, message, remedy });
    });
  });
}

t.test("a clock offset within the round-trip error counts as zero", async (t) => {
  const reportedOffset = (clockAheadMs: number) =>
    diagnose([withLink("n1", "n2", { roundTripMs: 130, clockAheadMs }), healthy("n2")], self)
      .nodes[1]?.clockAheadMs;
  t.strictSame([60, -60, 200, -200].map(reportedOffset), [0, 0, 200, -200]);
});

t.test(
  "containers of a previous node identity are listed, with the command to stop them",
  async (t) => {
    const findingsFor = (engine: string, leftovers: readonly string[]) =>
      diagnose([healthy("n1", { engine, leftovers })], nodeId("n1")).findings;
    t.strictSame(findingsFor("docker 28", []), []);
    const [finding] = findingsFor("docker 28", ["shop-db-1-abc234", "shop-web-1-abc567"]);
    t.match(
      finding?.message,
      /n1 was reinitialized, and still runs 2 containers .*: shop-db-1-abc234 shop-web/,
    );
    t.match(finding?.remedy, /on n1: docker stop shop-db-1-abc234 shop-web-1-abc567$/);
    t.match(findingsFor("process 6", ["4711"])[0]?.remedy, /on n1: kill 4711$/);
  },
);
