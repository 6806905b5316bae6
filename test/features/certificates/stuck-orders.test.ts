import t from "tap";
import { CertificateError } from "../../../src/model/state/certificates/errors.ts";
import { withRenewalRequest } from "../../../src/model/state/certificates/schedule.ts";
import { host, minuteMs, OneLeader } from "./one-leader.ts";

const hourMs = 60 * minuteMs;
const deadAddresses = ["192.0.2.9"];

t.test("an order that stays pending is given up, and the next uses another port", async (t) => {
  const leader = new OneLeader();
  leader.judge = (type) => (type === "http-01" ? "pending" : "ready");
  await leader.pass(9 * minuteMs);
  t.strictSame(leader.triedTypes, ["http-01"], "a slow validation gets its time");
  t.match(leader.stored.record.problem, { cause: /HTTP-01 on port 80/ });
  await leader.pass(6 * minuteMs);
  t.strictSame(leader.triedTypes, ["http-01", "tls-alpn-01"]);
  t.ok(leader.stored.record.certificate);
});

t.test("an order that the issuer never finishes is replaced after three hours", async (t) => {
  const leader = new OneLeader();
  leader.judge = () => "processing";
  await leader.pass(3 * hourMs);
  t.equal(leader.orders.length, 1);
  await leader.pass(1.2 * hourMs);
  t.equal(leader.orders.length, 2);
});

t.test("a renewal replaces a pending order at once, with another challenge type", async (t) => {
  const leader = new OneLeader();
  leader.judge = (type) => (type === "http-01" ? "pending" : "ready");
  await leader.pass(minuteMs);
  const { version: seen, record } = leader.stored;
  leader.commit({
    kind: "put_hosts",
    changes: [{ host, seen, record: withRenewalRequest(record) }],
  });
  await leader.pass(5_000);
  t.strictSame(leader.triedTypes, ["http-01", "tls-alpn-01"]);
  t.ok(leader.stored.record.certificate);
});

t.test("a refusal names a dead address, whose recovery ends the backoff", async (t) => {
  const leader = new OneLeader();
  leader.plan = { ...leader.plan, deadAddresses };
  leader.judge = () => "refused";
  await leader.pass(7 * hourMs);
  t.match(leader.stored.record.problem, {
    cause: /also resolves to 192\.0\.2\.9, where nothing responds\. Timeout\./,
    remedy: /^Remove 192\.0\.2\.9 from/,
  });
  t.equal(leader.orders.length, 6, "the backoff holds while the address is dead");
  const { version } = leader.stored;
  await leader.pass(hourMs);
  t.equal(leader.stored.version, version, "the checks write nothing");
  leader.plan = { ...leader.plan, deadAddresses: [] };
  leader.judge = () => "ready";
  await leader.pass(6 * minuteMs);
  t.ok(leader.stored.record.certificate);
});

t.test("a failing DNS hook gives way to the next challenge type, and is reported", async (t) => {
  const leader = new OneLeader({
    present: async ({ type }) => {
      if (type !== "dns-01") return new AsyncDisposableStack();
      throw new CertificateError("setup", { cause: "The hook failed", remedy: "Test it." });
    },
  });
  leader.plan = { types: ["dns-01", "http-01"], deadAddresses: [] };
  leader.judge = () => "refused";
  await leader.pass(minuteMs / 2);
  t.strictSame(leader.triedTypes, ["http-01"]);
  t.match(leader.stored.record.problem, { cause: "The hook failed. Timeout." });
});
