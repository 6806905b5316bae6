import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { callHook } from "../../../src/lib/io/call-hook.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { listen } from "../../proxy/fixtures/harness.ts";

/** Runs the example hooks with their real programs, against mock servers on loopback. */

const missing = ["curl", "jq", "nsupdate"].find((program) => !isInstalled(program));
const skip = missing ? `needs ${missing}` : false;

function runExample(name: string, args: readonly string[], message: object): Promise<string> {
  const command = [join(import.meta.dirname, "../../../examples", name), ...args];
  const { signal } = new AbortController();
  return callHook({ command }, message, { clock, signal, timeoutMs: 25_000 });
}

t.test("the floating IP is assigned once, and a failed move is reported", { skip }, async (t) => {
  const assigned: number[] = [];
  let status = "success";
  await using provider = createServer(async (request, response) => {
    const body = await text(request);
    if (request.method === "POST") assigned.push(JSON.parse(body).server);
    const responses: Record<string, string> = {
      "/servers?name=n1": '{"servers": [{"id": 11}]}',
      "/servers?name=n2": '{"servers": [{"id": 12}]}',
      "/servers?name=n3": '{"servers": []}',
      "/floating_ips/7": `{"floating_ip": {"server": ${assigned.at(-1) ?? null}}}`,
      "/floating_ips/7/actions/assign": '{"action": {"id": 1, "status": "running"}}',
      "/actions/1": `{"action": {"status": "${status}", "error": {"message": "it is locked"}}}`,
    };
    response.statusCode = request.headers.authorization === "Bearer secret" ? 200 : 401;
    response.end(responses[request.url ?? ""]);
  });
  const endpoint = `http://127.0.0.1:${await listen(provider)}`;
  const directory = t.testdir({
    env: `HCLOUD_TOKEN=secret FLOATING_IP_ID=7 HCLOUD_ENDPOINT=${endpoint}`,
  });
  const prefer = (name: string) =>
    runExample("floating-ip-hook.sh", [join(directory, "env")], { preferred: { name } });
  await prefer("n1");
  await prefer("n1");
  await t.rejects(prefer("n3"), /No server has the name n3/);
  t.same(assigned, [11]);
  status = "error";
  await t.rejects(prefer("n2"), /it is locked/);
});

t.test(
  "the DNS records are replaced in one update, and a refusal is reported",
  { skip },
  async (t) => {
    const updates: Buffer[] = [];
    const responseCodes = { noError: 0, refused: 5 };
    let code = responseCodes.noError;
    await using server = createSocket("udp4", (message, { port, address }) => {
      updates.push(message);
      const updateResponse = 0xa8;
      const header = [message.subarray(0, 2), Buffer.of(updateResponse, code), Buffer.alloc(8)];
      server.send(Buffer.concat(header), port, address);
    });
    await once(server.bind(0, "127.0.0.1"), "listening");
    const directory = t.testdir({
      settings: `server 127.0.0.1 ${server.address().port}\nzone shop.test\n`,
    });
    const nodes = [
      { address: "192.0.2.1", labels: {} },
      { address: "10.0.0.2", labels: { "public-ip": "2001:db8::2" } },
    ];
    const update = () =>
      runExample("dns-records-hook.sh", ["www.shop.test", join(directory, "settings")], { nodes });
    await update();
    // Type, class, TTL, length and data. The class ANY deletes.
    const records = [
      "0001 00ff 00000000 0000",
      "001c 00ff 00000000 0000",
      "0001 0001 0000001e 0004 c0000201",
      "001c 0001 0000001e 0010 20010db8000000000000000000000002",
    ];
    t.equal(updates.length, 1);
    t.match(updates[0]?.toString("hex"), new RegExp(`${records.join(".+").replaceAll(" ", "")}$`));
    code = responseCodes.refused;
    await t.rejects(update(), /REFUSED/);
  },
);
