// Each kind of client reaches a server whose name only the proxy knows, and whose CA is private.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, connect, type Server } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { promisify } from "node:util";
import t from "tap";
import { redactSettings } from "../../src/api/server/bundle-redaction.ts";
import { listRefs } from "../../src/automation/gitops/render/io/git.ts";
import { prepareConnection } from "../../src/features/backups/io/connection.ts";
import { fetchDirectory } from "../../src/features/certificates/io/acme-directory.ts";
import { openWorkspace } from "../../src/features/policy/images/io/workspace.ts";
import { callHook } from "../../src/lib/io/call-hook.ts";
import { sendHttpRequest } from "../../src/lib/io/http-request.ts";
import { findProxy, outboundEnvironment } from "../../src/lib/io/outbound.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { applyOutboundSettings } from "../../src/node/outbound-settings.ts";
import { type DaemonFlags, readSettings } from "../../src/node/settings.ts";
import { needs, signal } from "../automation/gitops/render-harness.ts";
import { shortDirectory } from "../e2e/directory.ts";

const run = promisify(execFile);
const cwd = shortDirectory(t);
const outboundCaFile = join(cwd, "ca.pem");
const request =
  "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=outside -addext subjectAltName=DNS:outside.test,IP:127.0.0.1 -keyout key.pem -out ca.pem";
await run("openssl", request.split(" "), { cwd });
const apply = (flags: DaemonFlags) => applyOutboundSettings(readSettings(flags, {}));

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  server.on("connection", (socket) => socket.unref());
  return (server.address() as AddressInfo).port;
}

const requested: string[] = [];
const identity = { key: readFileSync(join(cwd, "key.pem")), cert: readFileSync(outboundCaFile) };
const port = await listen(
  createTlsServer(identity, ({ url = "" }, response) => {
    requested.push(url);
    response.writeHead(404, { connection: "close" }).end();
  }),
);
const proxy = createServer(({ url }, response) => response.end(`proxied ${url}`));
proxy.on("connect", ({ headers }, socket) => {
  if (headers["proxy-authorization"] !== `Basic ${btoa("ann:se@cret")}`) {
    socket.end("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n");
    return;
  }
  socket.write("HTTP/1.1 200 OK\r\n\r\n");
  pipeline(socket, connect(port, "127.0.0.1"), socket, () => socket.destroy());
});
const outboundProxy = `http://ann:se%40cret@127.0.0.1:${await listen(proxy)}`;

t.test("all clients use the proxy and the CA", needs("git", "restic", "curl"), async (t) => {
  using resources = new DisposableStack();
  resources.use(apply({ outboundProxy, outboundCaFile }));
  const origin = "https://outside.test";
  const options = { clock: systemClock, timeoutMs: 60_000, signal };
  const credentials = { RESTIC_PASSWORD: "a", AWS_ACCESS_KEY_ID: "b", AWS_SECRET_ACCESS_KEY: "c" };
  const restic = prepareConnection(`s3:${origin}/restic`, credentials, resources);
  await using workspace = await openWorkspace(cwd, "outside.test", undefined);
  const clients = {
    "/hook": () => callHook({ url: `${origin}/hook` }, {}, options),
    "/command": () => callHook({ command: ["curl", `${origin}/command`] }, {}, options),
    "/scanner": () => run("curl", [`${origin}/scanner`], { env: workspace.env }),
    "/acme": () => fetchDirectory(`${origin}/acme`, signal),
    "/git/info/refs": () => listRefs({ url: `${origin}/git` }, options),
    "/restic": () =>
      run("restic", ["--no-cache", "cat", "config"], { env: restic.env, timeout: 20_000 }),
  };
  for (const [path, call] of Object.entries(clients)) {
    const [outcome] = await Promise.allSettled([call()]);
    t.ok(
      requested.some((url) => url.startsWith(path)),
      path,
      { outcome },
    );
  }
  t.equal(
    (await sendHttpRequest("http://outside.test/a", { signal })).text,
    "proxied http://outside.test/a",
  );
});

t.test("the host's CA store is trusted without a setting", async (t) => {
  const url = `https://127.0.0.1:${port}`;
  await t.rejects(sendHttpRequest(url, { signal }), /SELF_SIGNED/);
  const script = `const { sendHttpRequest } = await import("${import.meta.resolve("../../src/lib/io/http-request.ts")}");
    console.log((await sendHttpRequest("${url}", new AbortController())).status);`;
  const { stdout } = await run(process.execPath, ["-e", script], {
    env: { SSL_CERT_FILE: outboundCaFile },
  });
  t.equal(stdout, "404\n");
});

t.test("a request is cancelled while the proxy is silent", async (t) => {
  const silent = createServer();
  using _settings = apply({ outboundProxy: `http://127.0.0.1:${await listen(silent)}` });
  const cancellation = new AbortController();
  const sending = sendHttpRequest("https://outside.test", { signal: cancellation.signal });
  const [, socket] = await once(silent, "connect");
  cancellation.abort(new Error("cancelled"));
  await t.rejects(sending, /cancelled/);
  socket.destroy();
});

t.test("loopback and listed hosts are reached directly", async (t) => {
  using _settings = apply({ outboundProxy, outboundNoProxy: "*.Corp.test, 10.0.0.0/8,fd00::1" });
  for (const host of [
    "localhost",
    "127.0.3.1",
    "[::1]",
    "corp.test",
    "a.corp.test:81",
    "10.1.2.3",
    "[fd00::1]",
  ])
    t.equal(findProxy(new URL(`https://${host}`)), undefined, host);
  for (const host of ["mycorp.test", "192.0.2.1", "[fd00::2]"])
    t.equal(findProxy(new URL(`https://${host}`)), outboundProxy, host);
});

t.test("HTTPS_PROXY alone reroutes nothing", async (t) => {
  using _settings = applyOutboundSettings(readSettings({}, { HTTPS_PROXY: outboundProxy }));
  t.equal(findProxy(new URL("https://outside.test")), undefined);
  t.strictSame(outboundEnvironment(), {});
});

t.test("bad settings are refused, and the proxy's password is never shown", async (t) => {
  t.throws(
    () => apply({ outboundProxy: "socks5://ann:secret@proxy.test:1" }),
    /^(?!.*secret).*--outbound-proxy/,
  );
  t.throws(() => apply({ outboundNoProxy: "a.test,10.0.0.0/33" }), /"10.0.0.0\/33" is not/);
  t.throws(() => apply({ outboundCaFile: join(cwd, "key.pem") }), /key.pem: it has no certificate/);
  t.notMatch(JSON.stringify(redactSettings(readSettings({ outboundProxy }, {}))), "cret");
});
