import { type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { findAutomation } from "../../src/model/state/automation/records.ts";
import type { ClusterState, Command } from "../../src/model/state/index.ts";
import type { SimCluster } from "./cluster.ts";
import { revocableToken } from "./revoked-client.ts";

const rule = { kind: "trustRule", name: "team" } as const;
const rounds = 6;

/**
 * In some runs, an admin changes and removes a trust rule, while nodes give out tokens by the rule
 * that they know.
 */
export function signInWithin(cluster: SimCluster, seed: number, ms: number): void {
  // Separate, so that runs without sign-ins draw the same numbers.
  const random = seededRandom(seed ^ 0x51671);
  if (random.next() >= 0.1) return;
  const submit = (draw: (state: ClusterState) => Command | undefined) => {
    const host = cluster.awake[randomBelow(random, cluster.awake.length)];
    const state = host?.daemon?.store.state.get();
    if (!host || !state) return;
    const command = draw(state);
    if (command !== undefined) cluster.submit(host, command);
  };
  for (let round = 0; round < rounds; round += 1) {
    cluster.queue.after(randomBelow(random, ms), () => {
      submit((state) => createExchange(state, `early${round}`));
      submit(() => drawRuleChange(random, `team${round}`));
      submit((state) => createExchange(state, `late${round}`));
    });
  }
}

/** Each version of the rule has a namespace of its own. */
function drawRuleChange(random: Random, namespace: string): Command {
  if (random.next() < 0.25) return { kind: "remove_automation", record: rule };
  const spec = {
    issuer: "https://id.test",
    claims: [{ name: "sub", value: "ann" }],
    role: "viewer" as const,
    namespaces: [namespace],
    ttlMs: 3_600_000,
  };
  return { kind: "put_automation", record: { ...rule, spec } };
}

function createExchange(state: ClusterState, id: string): Command | undefined {
  const known = findAutomation(state, rule.kind, rule.name);
  if (known === undefined) return undefined;
  const { role, namespaces = [] } = known.spec;
  const exchange = { subject: "ann", rules: [{ name: rule.name, generation: known.generation }] };
  return { kind: "put_token", token: { ...revocableToken, id, role, namespaces, exchange } };
}

/** Returns the violation if an exchanged token has rights that the rule no longer gives. */
export function checkExchangedTokens(state: ClusterState): string | undefined {
  const granted = findAutomation(state, rule.kind, rule.name)?.spec.namespaces?.join();
  const outdated = state.tokens
    .values()
    .find(({ exchange, namespaces }) => exchange !== undefined && namespaces?.join() !== granted);
  return outdated && `the token ${outdated.id} has outlived its trust rule`;
}
