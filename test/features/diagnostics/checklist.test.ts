import t from "tap";
import type { DoctorView } from "../../../src/api/contract/index.ts";
import { doctor } from "../../../src/cli/commands/observe/doctor.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import {
  type ChecklistFacts,
  runChecklist,
} from "../../../src/features/diagnostics/doctor/checklist.ts";
import type { Automations } from "../../../src/model/state/automation/automation.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { clusterOf } from "../../builders.ts";
import { quietSession } from "../../cli/views.ts";
import { backedUpCluster } from "../replication/backed-up-cluster.ts";
import { OperatedCluster } from "../replication/operator.ts";
import { database, n1, n2, n3 } from "../replication/planner/planned-cluster.ts";

function automations(receiver: { readonly namespaces?: string[] } = {}) {
  const spec = { format: "json", severity: "warning", ...receiver };
  return {
    receiver: [{ kind: "receiver", name: "ops", version: 1, spec }],
    publicAddress: [{ kind: "publicAddress", name: "cluster", spec: { constraints: [] } }],
  } as unknown as Automations;
}

/** Three voters, backups, a receiver, an address and a database that fails over. */
function readyCluster(changes: Partial<ClusterState> = {}, voters = [n1, n2, n3]): ChecklistFacts {
  const { state, observations, log } = backedUpCluster().facts;
  return {
    state: { ...state, automations: automations(), ...changes },
    observations,
    log: { ...log, voters },
  };
}

function openItems(facts: ChecklistFacts): string[] {
  return runChecklist(facts, 2_000).map((item) => `${item.check}: ${item.message} ${item.remedy}`);
}

t.test("a cluster that is ready for production gets no advice", async (t) => {
  t.strictSame(openItems(readyCluster()), []);
});

t.test("a new cluster of one node lacks backups, a receiver and nodes", async (t) => {
  const [backups, receiver, voters, ...others] = openItems({
    ...readyCluster({}, [n1]),
    state: clusterOf(n1),
  });
  t.match(backups, /^backups: .* skein backup --to URL --secret NAME$/);
  t.match(receiver, /^receiver: Alerts are sent to nobody\. .* skein notify add /);
  t.match(voters, /^voters: .*one node.* Add 2 nodes: skein node add /);
  t.strictSame(others, []);
});

t.test("a backup of the state alone leaves out the data", async (t) => {
  const { services, storage } = new OperatedCluster().protect().state;
  const items = openItems(readyCluster({ services, ...(storage && { storage }) }));
  t.match(items.join("\n"), /^backups: .* leaves out data\. .* skein backup --data$/);
});

t.test("a receiver for some namespaces does not count", async (t) => {
  const items = openItems(readyCluster({ automations: automations({ namespaces: ["shop"] }) }));
  t.match(items.join("\n"), /^receiver: Every receiver is limited[^\n]*$/);
});

t.test("several nodes need a public address", async (t) => {
  const items = openItems(readyCluster({ automations: { ...automations(), publicAddress: [] } }));
  t.match(items.join("\n"), /^public_address: .* skein node address set ADDRESS$/);
});

t.test("a limit of one voter is to be raised", async (t) => {
  const items = openItems(readyCluster({ maxVoters: 1 }, [n1]));
  t.match(items.join("\n"), /^voters: The cluster has 1 voter,.* skein voters 3$/);
});

t.test("a standby that needs a manual failover does not keep a service running", async (t) => {
  const { facts } = new OperatedCluster(database({ failover: "manual" })).protect();
  t.match(openItems(facts).at(-1), /shop\/db stops if n1 is lost: volume data would not fail over/);
});

async function runDoctor(advice: DoctorView["advice"]) {
  const view: DoctorView = { by: "n1", nodes: [], links: [], findings: [], advice };
  const result = { output: "", exitCode: 0 };
  const client = { call: async () => view } as unknown as Session["client"];
  await doctor(
    quietSession(client, {
      print: (text) => {
        result.output += text;
      },
      setExitCode: (code) => {
        result.exitCode = code;
      },
    }),
  );
  return result;
}

t.test("doctor prints advice, exits with 0, and does not call the cluster sound", async (t) => {
  const { output, exitCode } = await runDoctor([{ check: "backups", message: "A.", remedy: "B" }]);
  t.match(output, /\nadvice: A\.\n {4}B\n\n.*the production checklist has 1 open item\n$/);
  t.equal(exitCode, 0);
  t.match((await runDoctor([])).output, /\nno problems found\n$/);
});
