import type { RequestListener } from "node:http";
import t from "tap";
import { http2Request, openSession } from "../fixtures/http2.ts";
import { startMiddlewareHarness } from "../fixtures/middleware-harness.ts";

const origin = "https://shop.test";
const cors = { origins: [origin], methods: "GET", headers: "X-Token", maxAgeMs: 1_000 };

t.test("a replica's own CORS headers are replaced, and its Vary is kept", async (t) => {
  const handler: RequestListener = (_request, response) => {
    response.setHeader("Access-Control-Allow-Origin", "*");
    response.setHeader("Vary", "X-Origin");
    response.end();
  };
  const { get } = await startMiddlewareHarness(t, [{}], { handler, route: { options: { cors } } });
  t.has((await get("/", { headers: { origin } })).headers, {
    "access-control-allow-origin": origin,
    vary: "X-Origin, Origin",
  });
});

t.test("a preflight gets a response without content, in HTTP/1 and HTTP/2", async (t) => {
  const { get, port } = await startMiddlewareHarness(t, [{}], { route: { options: { cors } } });
  const preflight = { origin, "access-control-request-method": "GET" };
  t.has(
    await get("/", { method: "OPTIONS", headers: { origin } }),
    { status: 200 },
    "no preflight",
  );
  const { status, headers } = await get("/", { method: "OPTIONS", headers: preflight });
  t.equal(status, 204);
  t.equal(headers["content-length"], undefined);
  const session = await openSession(t, port);
  t.has(await http2Request(session, { ":method": "OPTIONS", ...preflight }), {
    headers: { ":status": 204, "access-control-allow-origin": origin },
  });
});
