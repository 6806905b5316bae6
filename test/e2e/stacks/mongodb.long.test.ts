import t, { type Test } from "tap";
import { databasesUnavailable } from "../../../scripts/databases.ts";
import { notLong } from "../../tier.ts";
import { untilValue } from "../../until.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "../discovery/cluster.ts";
import { dependentSteps } from "../steps.ts";
import { neighbour } from "../test-hosts.ts";
import { loadImages, m1, Stack } from "./stack.ts";

/** A MongoDB replica set from a plain Compose file is updated while a client writes to it. */

const skip = notLong ?? clusterUnavailable() ?? databasesUnavailable() ?? false;
const timeout = 1_800_000;

const members = ["mongo1", "mongo2", "mongo3"];
const [mongo7, mongo8, broken] = ["skein-test/mongodb-7:1", "skein-test/mongodb-8:1", "broken:1"];

type Role = "primary" | "secondary" | "recovering" | "down";
type Write = {
  readonly id: number;
  readonly atMs: number;
  readonly tookMs: number;
  readonly error?: string;
};
/** What `writer.py` has seen since it started. */
type Report = {
  readonly writes: readonly Write[];
  readonly changes: readonly {
    readonly member: string;
    readonly role: Role;
    readonly atMs: number;
  }[];
};
/** A time in which no member has changed its role. */
type Period = { readonly roles: readonly Role[]; readonly lastedMs: number };

t.setTimeout(timeout);

t.test("a MongoDB replica set keeps its majority and its writes", { skip, timeout }, async (t) => {
  const cluster = await ProbeCluster.start(t);
  await loadImages(cluster, ["mongodb"]);
  const stack = Stack.copy(t, cluster, "mongodb");
  const step = dependentSteps(t, { timeout });

  await step("the members meet by their service names, each on its own node", async (t) => {
    await stack.up();
    const hosts = await Promise.all(members.map((member) => stack.findHosts(member)));
    t.strictSame(hosts.flat().sort(), [...numbers]);
    await stack.expectOutput(`curl ${m1}:8080`, '"tookMs"');
    await untilWriting(stack, 3);
    await expectData(t, stack, members, "7.0");
  });

  await step("an update to the next major version stops one member at a time", async (t) => {
    const writer = await stack.containers("writer");
    const fromMs = Date.now();
    stack.edit("compose.yaml", mongo7, mongo8);
    t.comment(await stack.skein("up"));

    expectMajority(t, await untilWriting(stack, 3), fromMs);
    await expectData(t, stack, members, "8.0");
    t.strictSame(await stack.containers("writer"), writer, "one writer has seen all of it");
  });

  await step("a broken image reaches only one member", async (t) => {
    await cluster.run(1, "docker", "build", `--tag=${broken}`, "/run/mongodb/broken");
    const listContainers = () => Promise.all(members.map((member) => stack.containers(member)));
    const before = (await listContainers()).flat();
    const fromMs = Date.now();
    stack.edit("compose.yaml", mongo8, broken);
    const { status, stdout, stderr } = await stack.trySkein("up");
    t.comment(stdout + stderr);
    t.equal(status, 1);
    t.match(stdout + stderr, "error while loading shared libraries", "up quotes the cause");

    expectMajority(t, await untilWriting(stack, 2), fromMs);
    const after = (await listContainers()).flat();
    const untouched = members.filter((_, index) => after[index] === before[index]);
    t.equal(untouched.length, 2, "two members have kept their containers");
    await expectData(t, stack, untouched, "8.0");

    stack.edit("compose.yaml", broken, mongo8);
    t.comment(await stack.skein("up"));
    expectMajority(t, await untilWriting(stack, 3), fromMs);
    await expectData(t, stack, members, "8.0");
    const kept = (await listContainers()).flat().filter((id) => before.includes(id));
    t.equal(kept.length, 2, "the working image replaces only the broken member");
  });
});

async function readReport(stack: Stack): Promise<Report> {
  const curl = ["curl", "--fail", "--silent", "--show-error", `${m1}:8080`];
  return JSON.parse(await stack.cluster.run(neighbour.number, ...curl));
}

/** Waits until that many members vote, and some new writes have been acknowledged. */
async function untilWriting(stack: Stack, voters: number): Promise<Report> {
  const fromMs = Date.now();
  const isWriting = (report: Report) => {
    const acknowledged = report.writes.filter(({ atMs, error }) => atMs > fromMs && !error);
    const { roles = [] } = listPeriods(report, fromMs).at(-1) ?? {};
    return acknowledged.length >= 20 && roles.filter(isVoting).length >= voters;
  };
  return await untilValue(`${voters} members take writes`, () => readReport(stack), isWriting, {
    pollMs: 1_000,
  });
}

function isVoting(role: Role): boolean {
  return role === "primary" || role === "secondary";
}

function listPeriods({ changes }: Report, fromMs: number): readonly Period[] {
  const roles = new Map<string, Role>();
  const periods: Period[] = [];
  for (const [index, { member, role, atMs }] of changes.entries()) {
    roles.set(member, role);
    const endMs = changes[index + 1]?.atMs ?? Date.now();
    if (endMs < fromMs) continue;
    periods.push({
      roles: members.map((name) => roles.get(name) ?? "down"),
      lastedMs: endMs - Math.max(atMs, fromMs),
    });
  }
  return periods;
}

function expectMajority(t: Test, report: Report, fromMs: number): void {
  const periods = listPeriods(report, fromMs);
  for (const { roles, lastedMs } of periods) t.comment(`${roles.join(", ")}: ${lastedMs} ms`);
  const fewestVoters = Math.min(...periods.map(({ roles }) => roles.filter(isVoting).length));
  t.equal(fewestVoters, 2, "a member was down, and never more than one");

  const withoutPrimaryMs = periods
    .filter(({ roles }) => !roles.includes("primary"))
    .reduce((sum, { lastedMs }) => sum + lastedMs, 0);
  const writes = report.writes.filter(({ atMs }) => atMs >= fromMs);
  const slowestMs = Math.max(...writes.map(({ tookMs }) => tookMs));
  t.comment(`${withoutPrimaryMs} ms without a primary`);
  t.comment(`the slowest of ${writes.length} writes took ${slowestMs} ms`);
  const failed = writes.filter(({ error }) => error !== undefined);
  t.strictSame(failed, [], "the driver's one retry was enough for every write");
}

/** Asks each server for its version, and for every write that has been acknowledged so far. */
async function expectData(t: Test, stack: Stack, names: readonly string[], version: string) {
  const { writes } = await readReport(stack);
  const acknowledged = writes.filter(({ error }) => error === undefined).map(({ id }) => id);
  for (const name of names) {
    const print = (expression: string) =>
      stack.skein("exec", name, "mongo-eval", "localhost", `print(${expression})`);
    t.match(await print('client.server_info()["version"]'), new RegExp(`^${version}\\.`), name);
    // One secondary may lag behind the majority.
    const readIds = async (): Promise<number[]> =>
      JSON.parse(await print('client.shop.orders.distinct("_id")'));
    const hasCaughtUp = (ids: number[]) => Math.max(...ids) >= Math.max(...acknowledged);
    const stored = new Set(await untilValue(`${name} has caught up`, readIds, hasCaughtUp));
    const lost = acknowledged.filter((id) => !stored.has(id));
    t.strictSame(lost, [], `${name} has all ${acknowledged.length} acknowledged writes`);
  }
}
