// Replaces and retires the age key through the leader's operations, with real Git and sops.

import { join } from "node:path";
import t from "tap";
import { createSourceLeader } from "../../../src/automation/gitops/io/source-leader.ts";
import {
  type CallLeader,
  dispatch,
  parseResponse,
} from "../../../src/automation/gitops/leader-calls.ts";
import { retireAgeKeys, rotateAgeKey } from "../../../src/automation/gitops/replace-age-key.ts";
import { automationsOf } from "../../../src/model/state/automation/records.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { type Command, maxClusterVersion } from "../../../src/model/state/index.ts";
import { clusterOf } from "../../builders.ts";
import { failureOf, needs, signal, startRendering } from "./render-harness.ts";
import { unsealedCredentials } from "./unsealed-credentials.ts";

const compose = JSON.stringify({
  services: { web: { image: "web:1", secrets: ["password"] } },
  secrets: { password: { file: "password.txt" } },
});

t.test("an old key is retired only once no source needs it", needs("bwrap", "sops"), async (t) => {
  const { server, repository, directory, encrypt } = await startRendering(t);
  let state = { ...clusterOf("n1"), rules: maxClusterVersion } as ReturnType<typeof clusterOf>;
  const submit = async (command: Command) => {
    const applied = apply(state, state.index + 1, command);
    state = applied.state;
    return applied.outcome;
  };
  const context = {
    state: { get: () => state },
    submit,
    credentials: unsealedCredentials,
    paths: { checkouts: directory, charts: join(server.root, "charts") },
  } as unknown as Parameters<typeof createSourceLeader>[0];
  const { operations } = await createSourceLeader(context);
  const callLeader: CallLeader = async (name, request, options) =>
    parseResponse(name, await dispatch(operations, name, request, options));
  const deps = { ...context, callLeader };
  const caller = { author: "local", signal };
  const retire = (force = false) => retireAgeKeys(deps, caller, { force });
  const listKeys = () => automationsOf(state, "ageKey").map(({ name }) => name);
  const pushToCurrentKey = async () => {
    const recipient = await callLeader("readAgeRecipient", { namespace: "shop" }, caller);
    const encrypted = encrypt(recipient, "password.txt", "hV3qz9Lk20");
    await repository.commit({ "compose.yaml": compose, "password.txt": encrypted });
  };

  await pushToCurrentKey();
  const { url, username, password, caCertificate } = repository.https;
  const request = { settings: { url, caCertificate }, credentials: { username, password } };
  const source = await callLeader("checkAccess", { ...request, namespace: "shop" }, caller);
  await submit({ kind: "put_automation", record: { kind: "source", name: "shop", ...source } });
  t.strictSame(await retire(), { retired: 0 }, "the only key stays");

  await rotateAgeKey(deps, caller);
  t.match(await failureOf(retire()), "\n  shop: password.txt is not encrypted to the new key\n");
  t.strictSame(listKeys(), ["cluster", "cluster-2"]);
  await pushToCurrentKey();
  t.strictSame(await retire(), { retired: 1 });
  t.strictSame(listKeys(), ["cluster-2"]);

  await rotateAgeKey(deps, caller);
  await repository.commit({ "compose.yaml": "services: [" });
  t.match(await failureOf(retire()), "shop: cannot check its files");
  t.strictSame(await retire(true), { retired: 1 });
  t.strictSame(listKeys(), ["cluster-3"]);
});
