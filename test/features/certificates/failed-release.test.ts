import t from "tap";
import { template, updateTasks } from "../../builders.ts";
import { endRelease, put, web } from "../../model/state/states.ts";
import { host, minuteMs, OneLeader } from "./one-leader.ts";
import { fakeCrypto } from "./sim-world.ts";
import { rule } from "./states.ts";

/** Moves the route from `host` to another, with that one's certificate in the same secret. */
async function moveRoute() {
  const read = (pem: string, name: string) =>
    pem === name ? { chainPem: pem, keyPem: pem, untilMs: 1e12 } : "it is for another host";
  const leader = new OneLeader({ crypto: { ...fakeCrypto(), read } });
  const deploy = async (name: string, version: number) => {
    const value = { kind: "secret", name: "pem" } as const;
    const body = { kind: "sealed", key: "", box: name } as const;
    leader.commit({ kind: "put_value", value, version, body, isStaged: true, nowMs: version });
    const ingress = [rule(name, { certificate: "pem" })];
    const command = put({ ingress, template: template({ image: `web:${version}` }) });
    leader.commit({ ...command, values: [{ ...value, version }] } as typeof command);
    await leader.pass(2 * minuteMs);
  };
  await deploy(host, 1);
  leader.commit(endRelease);
  await deploy("b.test", 2);
  return leader;
}

t.test("a host that returns after a failed release still has its own certificate", async (t) => {
  const leader = await moveRoute();
  const release = leader.state.get().releases?.get("shop")?.at(-1)?.number ?? 0;
  const failures = [{ service: web, release, revert: ["web"], exceptions: [] }];
  leader.commit(updateTasks({ releases: { done: [], failures, atMs: 9 } }));
  await leader.pass(2 * minuteMs);
  t.equal(leader.state.get().services.get(web)?.spec.ingress[0]?.host, host);
  t.equal(leader.stored.record.certificate?.chainPem, host);
});
