import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import t, { type Test } from "tap";
import { findBrowser } from "../../../src/cli/session/login/browser.ts";
import {
  formatRedirectUri,
  listenForRedirect,
  redirectPort,
} from "../../../src/cli/session/login/redirect-listener.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { signal, startNode, toClaims } from "../../features/oidc/harness.ts";
import { approveSignIn, clientId, findUrl, startProvider } from "../../features/oidc/provider.ts";
import { type Behavior, behaviors, StandIn } from "../../features/oidc/stand-ins.ts";
import { createWorkstation } from "./workstation.ts";

type Name = keyof typeof behaviors;

const manual = readFileSync(
  new URL("../../../docs/how-to/access-control.md", import.meta.url),
  "utf8",
);
const names = Object.keys(behaviors) as readonly Name[];

/** Trusts the stand-in, with the first claim of the provider's row in the manual. */
async function setUp(t: Test, name: Name, changes: Partial<Behavior> = {}) {
  const behavior: Behavior = { ...behaviors[name], ...changes };
  const [node, provider] = await Promise.all([startNode(t), StandIn.start(t, behavior)]);
  const row = manual.split("\n").find((line) => line.startsWith(`| ${name} |`));
  const [, claim = "", value = ""] = /`(\w+)=([^`]+)`/.exec(row?.split("|")[4] ?? "") ?? [];
  const rule = { issuer: provider.issuer, clientId, claims: toClaims({ [claim]: value }) };
  await node.setRule("team", { ...rule, clientSecret: behavior.clientSecret });
  return { node, provider, rule, ...createWorkstation(t, node) };
}

/** Follows the provider's redirect by hand, and returns the URL that the CLI would get. */
async function readRedirect(url: URL): Promise<URL> {
  const { headers } = await fetch(url, { redirect: "manual" });
  return new URL(headers.get("location") ?? "");
}

for (const name of names) {
  t.test(`${name}: a person signs in through the browser, and stays signed in`, async (t) => {
    const { provider, notes, signIn, whoami, age } = await setUp(t, name);
    await signIn();
    age();
    t.has(await whoami(), { role: "deploy" });
    t.strictSame(provider.grants, ["authorization_code", "refresh_token"]);
    t.notMatch(notes.join(""), /warning|refuses the redirect/);
  });
}

t.test("without a browser, the device flow is used where the client has one", async (t) => {
  for (const name of names.filter((each) => each !== "Entra ID")) {
    const { provider, environment, notes, signIn } = await setUp(t, name);
    delete environment["BROWSER"];
    await signIn();
    const hasDevice = behaviors[name].device === "allowed";
    t.strictSame(provider.grants, [hasDevice ? "device_code" : "authorization_code"], name);
    t.match(notes.join(""), hasDevice ? /confirm the code ABCD/ : /forward its port \d+/, name);
  }
});

t.test("a client that is registered only for the device flow uses that", async (t) => {
  for (const name of ["Keycloak", "Authentik", "Dex", "Pocket ID"] as const) {
    const { provider, notes, signIn } = await setUp(t, name);
    provider.hasRedirect = false;
    await signIn();
    t.strictSame(provider.grants, ["device_code"], name);
    t.match(notes.join(""), /refuses the redirect to http:\/\/127.0.0.1:\d+\/callback/, name);
  }
  const [node, real] = await Promise.all([startNode(t), startProvider(t, { isDeviceOnly: true })]);
  await node.setRule("ops", { issuer: real.issuer, clientId, claims: toClaims({ groups: "ops" }) });
  await t.resolves(createWorkstation(t, node).signIn(), "oidc-provider");
});

t.test("where only the browser sees a refusal, Ctrl-C and --device lead on", async (t) => {
  const { provider, notes, person, signIn } = await setUp(t, "Entra ID", { device: "allowed" });
  provider.hasRedirect = false;
  const cancel = new AbortController();
  const { onPrompt } = person;
  person.onPrompt = (prompt) => onPrompt(prompt).then(() => cancel.abort(new Error("Ctrl-C")));
  await t.rejects(signIn({}, cancel.signal), { message: "Ctrl-C" });
  t.match(notes.at(-1), /run this again with --device/);
  await signIn({ device: true });
  t.strictSame(provider.grants, ["device_code"]);
});

t.test("a refusal names the provider's reason and a remedy", async (t) => {
  const remedy = "Try again, or have an admin check the client skein there.";
  const entra = await setUp(t, "Entra ID");
  await t.rejects(entra.signIn({ device: true }), {
    code: "unauthorized",
    message: `${entra.provider.issuer} has refused the sign-in (access_denied). ${remedy}`,
  });
  const keycloak = await setUp(t, "Keycloak", { foreignScope: "email" });
  await t.rejects(keycloak.signIn(), { code: "unauthorized", message: /\(invalid_scope\)/ });
  const forgejo = await setUp(t, "Forgejo");
  await t.rejects(forgejo.signIn({ device: true }), { message: /Leave out --device/ });
});

t.test("the rules of one client share its newest secret", async (t) => {
  const { node, rule, signIn } = await setUp(t, "Google");
  await node.setRule("viewers", rule);
  await t.resolves(signIn(), "a rule without the secret does not hide it");
  await node.setRule("admins", { ...rule, clientSecret: "replaced" });
  t.strictSame(await node.anonymous.call("listProviders", { signal }), [
    { issuer: rule.issuer, clientId, clientSecret: "replaced" },
  ]);
  await t.rejects(signIn(), { message: /\(invalid_client\)/ });
});

t.test("a redirect of another sign-in neither ends nor completes this one", async (t) => {
  const { provider, person, signIn } = await setUp(t, "Forgejo");
  person.onPrompt = async (prompt) => {
    const foreign = await readRedirect(findUrl(prompt));
    foreign.searchParams.set("state", "guessed");
    t.equal((await fetch(foreign)).status, 400);
    t.equal((await fetch(new URL("/favicon.ico", foreign))).status, 400);
    t.strictSame(provider.grants, []);
    await approveSignIn(prompt, "ann");
  };
  await t.resolves(signIn());
});

t.test("a code that was issued for another request saves no sign-in", async (t) => {
  const { file, person, signIn } = await setUp(t, "Forgejo");
  for (const [parameter, message] of [
    ["code_challenge", /invalid_grant/],
    ["nonce", /"nonce"/],
  ] as const) {
    person.onPrompt = async (prompt) => {
      const url = findUrl(prompt);
      url.searchParams.delete(parameter);
      await fetch(url);
    };
    await t.rejects(signIn(), { message }, parameter);
  }
  t.notOk(existsSync(file));
});

t.test("a provider that does not respond can be cancelled", async (t) => {
  const cancel = new AbortController();
  const silent = createServer(() => cancel.abort(new Error("Ctrl-C")));
  await once(silent.listen(0, "127.0.0.1"), "listening");
  t.teardown(() => void silent.close());
  const node = await startNode(t);
  const issuer = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  await node.setRule("team", { issuer, clientId, claims: toClaims({ sub: "7" }) });
  await t.rejects(createWorkstation(t, node).signIn({}, cancel.signal), { message: "Ctrl-C" });
});

t.test("the redirect goes to the manual's port, or to another if that is taken", async (t) => {
  t.match(manual, `\`${formatRedirectUri(redirectPort)}\``);
  const options = { state: "s", findRetry: () => undefined };
  using first = await listenForRedirect({ ...options, port: 0 });
  using second = await listenForRedirect({ ...options, port: first.port });
  t.not(second.port, first.port);
  const redirect = `${formatRedirectUri(second.port)}?state=s&code=c`;
  t.match(await (await fetch(redirect)).text(), /close this page/);
  t.equal((await second.received).href, redirect);
});

t.test("the program in BROWSER gets the URL", async (t) => {
  const { provider, environment, person, signIn } = await setUp(t, "Forgejo");
  environment["BROWSER"] = `${process.execPath} -e fetch(process.argv[1])`;
  person.onPrompt = async () => undefined;
  await signIn();
  t.strictSame(provider.grants, ["authorization_code"]);
});

t.test("a host has a browser if BROWSER or a desktop provides one", async (t) => {
  const PATH = join(shortDirectory(t), "Program Files");
  mkdirSync(PATH);
  for (const name of ["open", "xdg-open", "own"])
    writeFileSync(join(PATH, name), "", { mode: 0o755 });
  const cases = [
    ["linux", {}, undefined],
    ["linux", { DISPLAY: ":0" }, "xdg-open"],
    ["linux", { WAYLAND_DISPLAY: "wayland-0" }, "xdg-open"],
    ["linux", { DISPLAY: ":0", BROWSER: "own --new-tab" }, "own"],
    ["linux", { BROWSER: join(PATH, "own") }, "own"],
    ["linux", { BROWSER: "missing" }, undefined],
    ["darwin", {}, "open"],
    ["darwin", { SSH_CONNECTION: "192.0.2.1 50000 192.0.2.2 22" }, undefined],
  ] as const;
  for (const [platform, variables, name] of cases) {
    const { program } = findBrowser({ PATH, ...variables }, platform) ?? {};
    t.equal(program, name && join(PATH, name), `${platform} ${JSON.stringify(variables)}`);
  }
});
