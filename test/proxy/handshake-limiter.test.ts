import t from "tap";
import { HandshakeLimiter, toSourceKey } from "../../src/proxy/handshake-limiter.ts";

t.test("the limiter enforces both the per-source and the total limit", async (t) => {
  const limiter = new HandshakeLimiter({ max: 5, maxPerSource: 2 });
  const release = limiter.acquire("10.0.0.1");
  t.ok(limiter.acquire("10.0.0.1"));
  t.equal(limiter.acquire("10.0.0.1"), undefined, "the per-source limit applies");
  t.ok(limiter.acquire("10.0.0.2"));
  release?.();
  release?.();
  t.equal(limiter.count, 2, "release is idempotent");
  t.ok(limiter.acquire("10.0.0.1"));
  t.equal(limiter.acquire("10.0.0.1"), undefined);
  t.ok(limiter.acquire("10.0.0.2"));
  t.ok(limiter.acquire("10.0.0.3"));
  t.equal(limiter.acquire("10.0.0.4"), undefined, "the total limit applies");
});

t.test("toSourceKey returns the IPv4 address or the IPv6 /64 prefix", async (t) => {
  const sources: readonly (readonly [string | undefined, string])[] = [
    ["10.0.0.1", "10.0.0.1"],
    ["::ffff:10.0.0.1", "10.0.0.1"],
    ["2001:db8:1:2:3:4:5:6", "2001:db8:1:2"],
    ["2001:db8:1:2::9", "2001:db8:1:2"],
    ["2001:db8::9", "2001:db8:0:0"],
    ["fe80::1%eth0", "fe80:0:0:0"],
    ["1::3:4:5:6:7:8", "1:0:3:4"],
    ["::2:3:4:5:6:7:8", "0:2:3:4"],
    ["1:2::", "1:2:0:0"],
    ["::ffff:1:2", "0:0:0:0"],
    ["1::ffff:10.0.0.1", "1:0:0:0"],
    ["1::4:5:6:7:8%eth0:1", "1:0:0:4"],
    ["::1", "0:0:0:0"],
    ["::", "0:0:0:0"],
    [undefined, ""],
  ];
  for (const [address, source] of sources) t.equal(toSourceKey(address), source, String(address));
});

t.test("the limiter drops a source after its last release", async (t) => {
  const limiter = new HandshakeLimiter({ max: 5, maxPerSource: 2 });
  const [first, second] = [limiter.acquire("10.0.0.1"), limiter.acquire("10.0.0.1")];
  first?.();
  t.equal(limiter.sources, 1);
  second?.();
  t.equal(limiter.sources, 0);
});
