import t from "tap";
import { flattenSettings } from "../../../src/ui/dashboard/settings.ts";

const spec = {
  image: "web:1",
  limits: { memoryBytes: 2 ** 29, cpuMillis: 1_500 },
  stopGracePeriodMs: 2_500,
  readOnly: false,
  mounts: [],
  environment: { timeoutMs: "first" },
  pod: { others: [{ name: "log", command: ["tail", "second"] }] },
  healthCheck: { test: { argv: ["third"] } },
};

t.test("settings are flattened with readable names and units, omitting unset ones", async (t) => {
  t.strictSame(flattenSettings(spec, true), [
    ["image", "web:1"],
    ["limits memory", "512M"],
    ["limits cpu", "1.5"],
    ["stop grace period", "2500ms"],
    ["environment timeoutMs", "first"],
    ["pod others 1 name", "log"],
    ["pod others 1 command", '["tail","second"]'],
    ["health check test argv", '["third"]'],
  ]);
});

t.test("free-text values are masked by default, at any depth", async (t) => {
  const hidden = JSON.stringify(flattenSettings(spec, false));
  t.notMatch(hidden, /first|second|third/);
  t.match(hidden, "environment timeoutMs");
});
