// Follows the wildcard recipe of the HTTPS guide with lexicon, BIND and Pebble. The hook and lexicon
// use port 53 and the host's resolver, so this file runs itself again in private namespaces.

import { execFile, spawn, spawnSync } from "node:child_process";
import { randomBytes, X509Certificate } from "node:crypto";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { setDefaultCACertificates } from "node:tls";
import { promisify } from "node:util";
import t, { type Test } from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { createAcmeConnector } from "../../../src/features/certificates/io/acme.ts";
import { fetchDirectory } from "../../../src/features/certificates/io/acme-directory.ts";
import { certificateCrypto as crypto } from "../../../src/features/certificates/io/certificate-crypto.ts";
import { presentDnsChallenge } from "../../../src/features/certificates/io/dns-hook.ts";
import { silentLogger } from "../../../src/lib/index.ts";
import { readCodeBlocks } from "../../docs/code-blocks.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { until } from "../../until.ts";

const timeout = 600_000;
const signal = AbortSignal.timeout(timeout);
const host = "*.shop.example.com";
const issuerUrl = "https://127.0.0.1:14000/dir";
const secret = randomBytes(32).toString("base64");

async function lookUp(name: string, type: string): Promise<readonly string[]> {
  const { stdout } = await promisify(execFile)("dig", ["+short", "@127.0.0.1", name, type]);
  return stdout.replaceAll('"', "").split("\n").filter(Boolean).sort();
}

/** Serves two zones. Nothing listens at the second name server of `lagging.example.com`. */
function startBind(folder: string) {
  const records = "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\nns A 127.0.0.1\n";
  const zones = {
    "example.com": `${records}*.shop CNAME example.com.\n`,
    "lagging.example.com": `${records}@ NS second\nsecond A 127.0.0.2\n`,
  };
  let config = `controls {};
    options { recursion no; dnssec-validation no; notify no; pid-file none; session-keyfile none; };
    key skein { algorithm hmac-sha256; secret "${secret}"; };`;
  for (const [name, text] of Object.entries(zones)) {
    writeFileSync(join(folder, name), text);
    config += `zone "${name}" { type primary; file "${name}"; allow-update { key skein; }; };`;
  }
  writeFileSync(join(folder, "named.conf"), config);
  // Debian's AppArmor profile for the installed path would deny access to this folder.
  const program = join(folder, "named");
  copyFileSync("/usr/sbin/named", program);
  return spawn(program, ["-g", "-4", "-c", "named.conf"], { cwd: folder, stdio: "ignore" });
}

async function startPebble(folder: string) {
  const authority = await crypto.newAuthority("pebble");
  const own = await crypto.sign(authority, "127.0.0.1", Date.now());
  setDefaultCACertificates([authority.rootPem]);
  const pebble = {
    listenAddress: "127.0.0.1:14000",
    certificate: "tls.pem",
    privateKey: "tls.pem",
  };
  writeFileSync(join(folder, "tls.pem"), own.chainPem + own.keyPem);
  writeFileSync(join(folder, "pebble.json"), JSON.stringify({ pebble }));
  const flags = ["-config", "pebble.json", "-dnsserver", "127.0.0.1:53"];
  return spawn("pebble", flags, { cwd: folder, env: { PEBBLE_VA_NOSLEEP: "1" }, stdio: "ignore" });
}

function writeSettings(folder: string, key: string): void {
  const blocks = readCodeBlocks("how-to/serve-https.md", "Wildcards");
  const printed = blocks.find((block) => block.includes("PROVIDER=ddns"));
  if (printed === undefined) throw new Error("the guide has no settings for ddns");
  const settings = printed.replace("192.0.2.53", "127.0.0.1").replace("SECRET", key);
  const forTests = `PROPAGATION_SECONDS=0\nTLDEXTRACT_CACHE_PATH=${folder}/cache`;
  writeFileSync(join(folder, "lexicon.env"), `${settings}\n${forTests}\n`);
}

async function followRecipe(t: Test): Promise<void> {
  const folder = shortDirectory(t);
  const hook = join(folder, "hook.sh");
  copyFileSync(new URL("../../../examples/lexicon-dns-hook.sh", import.meta.url), hook);
  writeSettings(folder, secret);
  using _bind = startBind(folder);
  using _pebble = await startPebble(folder);
  await until(
    "BIND responds",
    async () => (await lookUp("example.com", "NS").catch(() => [])).length > 0,
  );
  await until("Pebble responds", () => fetchDirectory(issuerUrl, signal).catch(() => undefined));
  const options = { signal, logger: silentLogger };
  const present = (answer: string, name = host) =>
    presentDnsChallenge(hook, { host: name, type: "dns-01", token: "", answer }, options);

  const account = { directory: issuerUrl, accountKeyPem: crypto.newKey(), host };
  const issuer = await createAcmeConnector({})(account, { signal });
  const url = await issuer.order();
  let status = await issuer.status(url);
  const challenge = status.kind === "pending" ? status.challenges[0] : undefined;
  if (challenge?.type !== "dns-01") throw new Error("Pebble offers no DNS challenge");
  const record = await present(challenge.answer);
  await t.resolves(present(challenge.answer), "a new leader can present the record again");
  await present("-another-order");
  await issuer.start(challenge);
  while (status.kind !== "valid") {
    if (status.kind === "ready") await issuer.finalize(url, crypto.newKey());
    await sleep(100, undefined, { signal });
    status = await issuer.status(url);
  }
  const certificate = new X509Certificate(status.chainPem);
  t.equal(certificate.checkHost("any.shop.example.com"), host, "Pebble issues the wildcard");

  await record[Symbol.asyncDispose]();
  const remaining = await lookUp("_acme-challenge.shop.example.com", "TXT");
  t.strictSame(remaining, ["-another-order"], "cleanup removes only its own record");

  await t.rejects(
    present("late", "*.lagging.example.com"),
    { message: /second\.lagging\.example\.com\. does not serve/ },
    "every name server must have the record",
  );
  const delegated = await lookUp("_acme-challenge.lagging.example.com", "TXT");
  t.strictSame(delegated, ["late"], "the record goes into the closest zone");

  writeSettings(folder, randomBytes(32).toString("base64"));
  await t.rejects(present("denied"), { message: /signature/i }, "a wrong key is reported");
}

function findSkipReason(): string | false {
  // Without the local list of public suffixes, lexicon would try to download one.
  const suffixes = "/usr/share/publicsuffix/effective_tld_names.dat";
  const dnspython = "/usr/lib/python3/dist-packages/dns";
  if (!["lexicon", "/usr/sbin/named", "dig", "pebble", suffixes, dnspython].every(isInstalled))
    return "needs the Debian packages of the full tier";
  return spawnSync("unshare", ["--net", "--mount", "true"]).status !== 0 && "needs root";
}

t.setTimeout(timeout);
if (process.argv.includes("--isolated")) {
  t.test("the hook obtains a wildcard certificate", { timeout }, followRecipe);
} else {
  t.test("the wildcard recipe", { skip: findSkipReason(), timeout }, async (t) => {
    const resolver = join(shortDirectory(t), "resolv.conf");
    writeFileSync(resolver, "nameserver 127.0.0.1\n");
    const setup = `ip link set lo up; mount --bind ${resolver} /etc/resolv.conf; no_proxy='*' "$@"`;
    const isolate = ["--net", "--mount-proc", "--pid", "--kill-child", "sh", "-ec", setup, "sh"];
    const command = [process.execPath, import.meta.filename, "--isolated"];
    await t.spawn("unshare", [...isolate, ...command], { timeout }, "in private namespaces");
  });
}
