import { existsSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { parse } from "yaml";
import { printCredential, printKubeconfig } from "../../../src/cli/commands/cluster/kubeconfig.ts";
import { login } from "../../../src/cli/commands/cluster/login.ts";
import { connect } from "../../../src/cli/session/connection.ts";
import { changeContexts } from "../../../src/cli/session/contexts/context-file.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { CiIssuer, githubClaims, gitlabClaims } from "../../features/oidc/ci-issuer.ts";
import { signal, startNode, toClaims } from "../../features/oidc/harness.ts";
import { clientId, startProvider } from "../../features/oidc/provider.ts";
import { createWorkstation } from "./workstation.ts";

/** A cluster that trusts the group `ops` of a real provider, and Ann's workstation. */
async function setUp(t: Test) {
  const [node, provider] = await Promise.all([startNode(t), startProvider(t)]);
  const claims = toClaims({ groups: "ops" });
  const rule = { issuer: provider.issuer, clientId, claims, namespaces: ["shop"] };
  await node.setRule("ops", rule);
  return { node, provider, rule, ...createWorkstation(t, node) };
}

t.test("a person signs in once, and commands renew the token without a prompt", async (t) => {
  const { provider, file, printed, session, signIn, whoami, age } = await setUp(t);
  await signIn();
  t.strictSame(printed, ["signed in to prod as ann@example.com: role deploy for shop\n"]);
  t.equal(statSync(file).mode & 0o777, 0o600);
  const first = await whoami();
  t.equal(provider.refreshes, 0);
  for (const refreshes of [1, 2]) {
    age();
    const [one, other] = await Promise.all([whoami(), whoami()]);
    t.not(one.tokenId, first.tokenId);
    t.equal(other.tokenId, one.tokenId, "commands that run at the same time share a renewal");
    t.equal(provider.refreshes, refreshes);
  }
  t.notOk(existsSync(`${file}.renewal`));

  age();
  writeFileSync(`${file}.renewal`, "");
  utimesSync(`${file}.renewal`, 0, 0);
  await t.resolves(whoami(), "the lock of a killed command is taken over");
  await t.resolves(login(session, undefined, [], {}), "the next sign-in needs no arguments");
});

t.test("a person loses access with their group, their account or the rule", async (t) => {
  const { node, provider, rule, signIn, whoami, age } = await setUp(t);
  await signIn();
  const again = /To sign in again: skein login prod$/;
  provider.accounts.set("ann", ["staff"]);
  age();
  await t.rejects(whoami(), { code: "unauthorized", message: /No trust rule admits ann@/ });
  t.equal(node.audit.at(-1)?.by.tokenName, "ann@example.com");
  t.strictSame(node.audit.at(-1)?.details, ['rule ops: groups is ["staff"], not "ops"']);
  provider.accounts.set("ann", ["ops"]);
  await t.resolves(whoami(), "a refused exchange has not lost the refresh token");

  await node.removeRule("ops");
  await t.rejects(whoami(), { code: "unauthorized", message: again });
  await node.setRule("ops", { ...rule, role: "viewer" });
  t.has(await whoami(), { role: "viewer" });

  provider.accounts.delete("ann");
  age();
  await t.rejects(whoami(), {
    code: "unauthorized",
    message: /refused the sign-in \(invalid_grant/,
  });
});

t.test("while the provider is down, a token works until it expires", async (t) => {
  const { provider, signIn, whoami, age } = await setUp(t);
  await signIn();
  provider.isDown = true;
  age();
  await t.resolves(whoami());
  age({ renewAtMs: 0, expiresAtMs: 0 });
  await t.rejects(whoami(), { code: "unreachable", message: /use an ordinary token/ });
  provider.isDown = false;
  await t.resolves(whoami());
});

t.test("a running command gets over a changed rule, and backs off after a refusal", async (t) => {
  const { node, provider, rule, signIn, open } = await setUp(t);
  await signIn();
  const client = open();
  await client.call("whoami", { signal });
  await node.setRule("ops", { ...rule, role: "admin", namespaces: undefined });
  await t.resolves(client.call("createToken", { body: { role: "viewer", ttlMs: 60_000 }, signal }));

  await node.removeRule("ops");
  const { now } = Date;
  const frozenMs = now();
  Date.now = () => frozenMs;
  t.teardown(() => {
    Date.now = now;
  });
  for (let turn = 0; turn < 3; turn += 1) await t.rejects(client.call("whoami", { signal }));
  t.equal(provider.refreshes, 2);
  await node.setRule("ops", rule);
  Date.now = () => frozenMs + 30_000;
  await t.resolves(client.call("whoami", { signal }));
});

t.test("the kubeconfig of a sign-in holds no token, even for an admin", async (t) => {
  const { node, rule, session, printed, signIn, open, age } = await setUp(t);
  await node.setRule("ops", { ...rule, role: "admin", namespaces: undefined });
  await signIn();
  const inContext = () => ({ ...session, context: "prod", client: open() });
  await printKubeconfig(inContext(), { namespaces: [] });
  const [{ user }] = parse(printed.at(-1) ?? "").users;
  t.strictSame(Object.keys(user), ["exec"]);
  t.strictSame(user.exec.args, ["kubeconfig", "--context", "prod", "--credential", "n1"]);
  t.equal(node.state.get().tokens.size, 2, "no token outlasts the sign-in");

  age();
  await printCredential(inContext(), "n1");
  const { token: proof, expirationTimestamp } = JSON.parse(printed.at(-1) ?? "").status;
  t.ok(Date.parse(expirationTimestamp) > Date.now());
  const request = { method: "GET", path: "/v1/tokens", body: undefined, onSent: () => undefined };
  const { status, lines } = await node.anonymous.transport.send({ ...request, proof, signal });
  await Array.fromAsync(lines);
  t.equal(status, 200);
});

t.test("a sign-in trusts only the given cluster, and overwrites no token", async (t) => {
  const { node, environment, session, signIn } = await setUp(t);
  await t.rejects(signIn({ fingerprint: "0".repeat(64) }), { code: "not_trusted" });
  await t.rejects(signIn({ fingerprint: "skein1_secret" }), {
    message: /^--fingerprint must be the 64 \D+$/,
  });
  await t.rejects(login(session, "ghcr.io", [], {}), { message: /skein registry login/ });
  await node.removeRule("ops");
  await t.rejects(signIn(), { message: /no trust rule for people/ });
  const contexts = { prod: { hosts: [node.host], token: "skein1_only" } };
  changeContexts(environment, (file) => ({ ...file, contexts }));
  await t.rejects(signIn(), { code: "conflict" });
});

t.test("a CI job needs no stored secret, and saves none", async (t) => {
  const [node, issuer] = await Promise.all([startNode(t), CiIssuer.start(t)]);
  await node.setRule("github", { issuer: issuer.url, claims: toClaims({ repository_id: "74" }) });
  await node.setRule("gitlab", { issuer: issuer.url, claims: toClaims({ project_id: "20" }) });
  const file = join(shortDirectory(t), "contexts.json");
  const job = { SKEIN_CONFIG: file, SKEIN_HOST: node.host, SKEIN_FINGERPRINT: node.fingerprint };
  const whoami = (more: object) => connect({}, { ...job, ...more }).call("whoami", { signal });
  t.has(await whoami(issuer.startJob(githubClaims)), { name: githubClaims.workflow_ref });
  const SKEIN_ID_TOKEN = await issuer.sign({ ...gitlabClaims, aud: node.fingerprint });
  t.has(await whoami({ SKEIN_ID_TOKEN }), { name: gitlabClaims.sub });
  t.notOk(existsSync(file));

  await t.rejects(whoami({}), { code: "usage", message: /id-token: write/ });
  const elsewhere = { SKEIN_ID_TOKEN, SKEIN_FINGERPRINT: "0".repeat(64) };
  await t.rejects(whoami(elsewhere), { code: "not_trusted" });
  const body = { role: "viewer", name: "stored", ttlMs: 60_000 } as const;
  const { token } = await node.admin.call("createToken", { body, signal });
  t.has(await whoami({ SKEIN_ID_TOKEN, SKEIN_TOKEN: token }), { name: "stored" });
});
