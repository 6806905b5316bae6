import { crc32 } from "node:zlib";
import t from "tap";
import type { ClusterEvent } from "../../../src/features/events/index.ts";
import { decodeLine, encodeLine } from "../../../src/features/events/io/journal-line.ts";

const event: ClusterEvent = {
  by: "log",
  sequence: 0,
  index: 1,
  timeMs: 1,
  type: "Normal",
  reason: "Stopping",
  object: { kind: "task", name: "web.1" },
  message: "Failed: The container exited (exit code 3).",
};

t.test("an event is read back as it was written, whatever its message says", async (t) => {
  t.strictSame(decodeLine(encodeLine({ kind: "event", event }).trimEnd()), {
    kind: "event",
    event,
  });
});

t.test("an event in an older journal gets the failure that its message quotes", async (t) => {
  const text = JSON.stringify({ kind: "event", event });
  const failure = {
    reason: "exited",
    details: { exitCode: 3 },
    message: "The container exited (exit code 3).",
  };
  t.strictSame(decodeLine(`${crc32(text).toString(16).padStart(8, "0")} ${text}`), {
    kind: "event",
    event: { ...event, failure },
  });
});
