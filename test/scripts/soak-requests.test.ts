import t from "tap";
import { OperationLog } from "../../scripts/bench/soak/operations.ts";
import { compareWithAllRequests, describeFailures } from "../../scripts/bench/soak/requests.ts";

t.test("one failed request in one round misses the soak's target", async (t) => {
  const clean = { sent: 12_000, succeeded: 12_000 };
  const oneFailed = { sent: 12_000, succeeded: 11_999 };
  t.equal(compareWithAllRequests([clean, clean, clean]).holds, true, "none failed");
  t.equal(compareWithAllRequests([clean, oneFailed, clean]).holds, false, "one failed");
  t.equal(compareWithAllRequests([{ sent: 0, succeeded: 0 }]).holds, false, "none was sent");
});

t.test("a failed request is reported with its time, node, reason and commands", async (t) => {
  let nowMs = 1_000;
  const operations = new OperationLog(() => nowMs);
  for (const name of ["up", "down"]) {
    await operations.record(name, async () => {
      nowMs += 2_000;
    });
  }
  const request = { target: "10.98.0.2", method: "GET", isKept: false, tookMs: 10 };
  const samples = [
    { ...request, atMs: 90, status: 200, body: "web 1" },
    { ...request, atMs: 600, status: 502, body: "502 Bad Gateway\nNo replica accepted." },
    { ...request, atMs: 1_100, tookMs: 5_000, error: "timed out" },
    { ...request, atMs: 7_100, error: "ECONNRESET" },
  ];
  t.strictSame(describeFailures(samples, 1_000, operations), [
    '1970-01-01T00:00:01.500Z request to 10.98.0.2 failed after 10 ms during up: status 502, "502 Bad Gateway: No replica accepted."',
    "1970-01-01T00:00:02.000Z request to 10.98.0.2 failed after 5000 ms during up and down: timed out",
    "1970-01-01T00:00:08.000Z request to 10.98.0.2 failed after 10 ms between commands: ECONNRESET",
  ]);
});
