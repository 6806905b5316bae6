import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { createServer as createTcpServer } from "node:net";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import t from "tap";
import { challengeCertificate } from "../../../../src/features/certificates/io/certificate-crypto.ts";
import { rewriteLinks } from "../../../../src/features/kubernetes/streams/io/proxy-links.ts";
import { podPath, startPod } from "./pod-sessions.ts";

const base = "/api/v1/namespaces/default";
const prefix = `${podPath}/proxy`;

const describeRequest: RequestListener = async (request, response) => {
  const { method, url, headers } = request;
  response.setHeader("content-type", "application/json");
  response.end(JSON.stringify({ method, url, headers, body: await text(request) }));
};

function service(name: string, spec: object = {}) {
  const ports = [
    { name: "plain", port: 80, targetPort: "http" },
    { name: "tls", port: 443, targetPort: 8443 },
  ];
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: { name },
    spec: { selector: { app: name }, ports, ...spec },
  };
}

t.test("a pod gets the request unchanged, but none of the caller's credentials", async (t) => {
  const { kube } = await startPod(t, { 80: createServer(describeRequest) });
  const token = kube.createToken({ role: "deploy" });
  const headers = {
    authorization: `Bearer ${token}`,
    "proxy-authorization": token,
    cookie: token,
    "x-tenant": "a",
  };
  const url = "/queues/%2F//a/?watch=1&container=x";
  const body = "x".repeat(2 ** 21);
  for (const method of ["POST", "PUT", "PATCH", "DELETE", "OPTIONS"]) {
    const seen = await (
      await fetch(kube.remoteUrl + prefix + url, { method, headers, body })
    ).text();
    t.has(JSON.parse(seen), { method, url, body, headers: { "x-tenant": "a" } });
    t.notOk(seen.includes(token));
  }
  t.equal((await kube.open("HEAD", prefix)).status, 200);
});

t.test("the name selects the scheme and port of a pod, and nothing else", async (t) => {
  const { chainPem: cert, keyPem: key } = await challengeCertificate("web.test", "");
  const servers = {
    8080: createServer((_, response) => response.end("plain")),
    8443: createHttpsServer({ cert, key }, (_, response) => response.end("secure")),
  };
  const { kube } = await startPod(t, servers, { ports: [{ name: "http", containerPort: 8080 }] });
  await kube.apply(
    service("web"),
    service("empty"),
    service("outside", { type: "ExternalName", externalName: "outside.test", selector: undefined }),
  );
  kube.run();
  for (const [name, expected] of Object.entries({
    "pods/web": /^200 plain/,
    "pods/web:http": /^200 plain/,
    "pods/https:web:8443": /^200 secure/,
    "services/web": /^200 plain/,
    "services/http:web:80": /^200 plain/,
    "services/https:web:tls": /^200 secure/,
    "pods/web:81": /^503 .*Nothing listens/,
    "pods/https:web:81": /^503 .*Nothing listens/,
    "pods/https:web:8080": /^503 No response/,
    "pods/web:70000": /^400 .*no port "70000"/,
    "pods/ftp:web:21": /^400 Cannot proxy/,
    "pods/none": /^404/,
    "services/web:8080": /^503 .*no TCP port "8080"/,
    "services/empty": /^503 .*no ready pod/,
    "services/outside": /^503 .*no ready pod/,
    "services/kubernetes": /^503 .*no ready pod/,
  })) {
    const { status, body } = await kube.request("GET", `${base}/${name}/proxy/`);
    t.match(`${status} ${body.message ?? body}`, expected, name);
  }
});

t.test("a Service does not lead a deploy token to a privileged pod", async (t) => {
  const { kube, sessions } = await startPod(t, {}, { securityContext: { privileged: true } });
  await kube.apply(service("web"));
  kube.run();
  const token = kube.createToken({ role: "deploy" });
  t.equal((await kube.request("GET", `${base}/services/web:tls/proxy`, { token })).status, 403);
  t.strictSame(sessions, []);
});

t.test("a pod's page is sandboxed, and sets nothing for the API's origin", async (t) => {
  const forOrigin = { "set-cookie": "a=b", "access-control-allow-origin": "*", refresh: "0" };
  const own = { "content-type": "text/html", "content-security-policy": "script-src *", etag: "1" };
  const server = createServer((_, response) =>
    response.writeHead(404, { ...own, ...forOrigin }).end('<a href="/">'),
  );
  const { kube } = await startPod(t, { 80: server });
  const response = await kube.open("GET", prefix);
  t.equal(response.status, 404);
  t.equal(await response.text(), `<a href="${prefix}/">`);
  t.has(Object.fromEntries(response.headers), {
    ...own,
    "content-security-policy": "sandbox allow-downloads",
  });
  for (const name of Object.keys(forOrigin)) t.notOk(response.headers.has(name), name);
});

t.test("a redirect stays below the pod's path, or is refused", async (t) => {
  const server = createServer(({ headers }, response) => {
    const location = `${headers["x-target"]}`.replace("SELF", `${headers.host}`);
    response.writeHead(307, { location }).end();
  });
  const { kube } = await startPod(t, { 80: server });
  for (const [target, expected] of Object.entries({
    "/login?a=1": `${prefix}/login?a=1`,
    next: `${prefix}/docs/next`,
    "http://SELF/a": `${prefix}/a`,
    [`${prefix}/a`]: `${prefix}/a`,
    "../../../../secrets": `${prefix}/secrets`,
    "/..%2f..%2fsecrets": 503,
    "//other.test/": 503,
  })) {
    const { status, headers } = await fetch(`${kube.url}${prefix}/docs/`, {
      headers: { "x-target": target },
      redirect: "manual",
    });
    t.equal(headers.get("location") ?? status, expected, target);
  }
});

t.test("a broken response fails, and a caller that leaves closes the connection", async (t) => {
  const server = createTcpServer((socket) =>
    socket.once("data", () => socket.write("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart")),
  );
  const { kube } = await startPod(t, { 80: server });
  const [[broken], cut] = await Promise.all([once(server, "connection"), kube.open("GET", prefix)]);
  broken.resetAndDestroy();
  await t.rejects(cut.text());
  const [[socket], unread] = await Promise.all([
    once(server, "connection"),
    kube.open("GET", prefix),
  ]);
  await Promise.all([once(socket, "close"), unread.body?.cancel()]);
});

t.test("links with absolute paths are rewritten however the page is chunked", async (t) => {
  const rest = `é href="/text" <a href="//other.test/"><a href="near"> 1 < 2`;
  const page = Buffer.from(`<IMG alt=x SRC=/a><a href='/p/b'>${rest}`);
  for (const chunks of [[page], [...page].map((byte) => Buffer.of(byte))])
    t.equal(
      await text(rewriteLinks(Readable.from(chunks), "/p")),
      `<IMG alt=x SRC=/p/a><a href='/p/b'>${rest}`,
    );
});
