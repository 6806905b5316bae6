import t, { type Test } from "tap";
import { isLong } from "../../tier.ts";
import { StorageCluster, skip } from "./cluster.ts";
import { Databases } from "./databases.ts";

const phases = ["preparing", "stopping", "promoting"];
/** An automatic failover would be allowed to lose commits. */
const keys = { "x-copies": { count: 2, failover: "manual" } };

/** Every combination in the long tier, and otherwise those named. */
function listFaults(
  parties: readonly ("primary" | "standby" | "leader")[],
  ...quick: readonly string[]
) {
  const all = parties.flatMap((party) =>
    phases.flatMap((phase) =>
      ["daemon", "power"].map((loss) => ({
        party,
        phase,
        loss,
        name: `the ${party} loses its ${loss} while ${phase}`,
      })),
    ),
  );
  return all.filter(({ name }) => isLong || quick.includes(name));
}

t.test("interrupted operations", { skip, timeout: 2_300_000 }, async (t) => {
  const cluster = await StorageCluster.start(t);
  const databases = new Databases(cluster);

  /** Restarts a node as soon as the command's operation has reached a phase, or passed it. */
  async function interrupt(
    t: Test,
    number: number,
    fault: { phase: string; loss: string },
    command: () => Promise<unknown>,
  ) {
    cluster.avoided.add(number);
    const before = await databases.view();
    const result = command().catch(String);
    let reached = "";
    const hasReachedPhase = async () => {
      const { operation, outcome } = (await databases.view()) ?? {};
      reached = operation?.phase ?? "done";
      const hasEnded = (outcome?.id ?? 0) > (before?.outcome?.id ?? 0);
      return hasEnded || phases.indexOf(operation?.phase ?? "") >= phases.indexOf(fault.phase);
    };
    await cluster.watch.until(`phase ${fault.phase}`, 120_000, hasReachedPhase, { pollMs: 5 });
    t.comment(`m${number} fails in phase ${reached}`);
    if (fault.loss === "power") {
      await cluster.cutPower(number);
      await cluster.boot(number);
    } else {
      await cluster.hosts.signalDaemon(number, "SIGKILL");
      await cluster.startDaemon(number);
    }
    t.comment(await result);
    const { primary, standby, third } = await databases.whenProtected();
    t.strictSame(await databases.verify([primary]), [], "no commit is lost");
    t.strictSame(cluster.watch.allContainers([standby, third]), [], "there is one primary");
    cluster.avoided.clear();
  }

  for (const fault of listFaults(
    ["primary", "leader"],
    "the primary loses its power while stopping",
  )) {
    await t.test(`conversion: ${fault.name}`, async (t) => {
      if (await databases.view()) await databases.remove();
      await databases.deploy({});
      const primary = await databases.whenServing();
      const number = fault.party === "primary" ? primary : await cluster.watch.leader(primary);
      await interrupt(t, number, fault, () => databases.deploy(keys, { flags: "--no-wait" }));
    });
  }

  await databases.deploy(keys);
  const moves = listFaults(
    ["primary", "standby", "leader"],
    "the primary loses its daemon while stopping",
    "the standby loses its power while promoting",
    "the leader loses its daemon while preparing",
  );
  for (const fault of moves) {
    await t.test(`move: ${fault.name}`, async (t) => {
      const roles = {
        ...(await databases.whenProtected()),
        leader: await cluster.watch.leader(await databases.whenServing()),
      };
      await interrupt(t, roles[fault.party], fault, () =>
        cluster.skein(`volume move shop_pg --to m${roles.standby} --detach`),
      );
    });
  }
});
