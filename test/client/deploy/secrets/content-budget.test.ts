import t from "tap";
import type { ApiClient } from "../../../../src/api/client/client.ts";
import { planValues } from "../../../../src/client/deploy/secrets/stage-secrets.ts";
import { quietSession } from "../../../cli/views.ts";
import { parseValid } from "../../../compose/parse.ts";

t.test("secrets that multiply one variable are refused before any is stored", async (t) => {
  const environment = { LONG: "x".repeat(500_000) };
  const client = { call: () => Promise.reject(new Error("all are read")) };
  const stage = (count: number) => {
    const keys = Array.from({ length: count }, (_, index) => `s${index}`);
    const text = JSON.stringify({
      services: { web: { image: "web", secrets: keys } },
      secrets: Object.fromEntries(keys.map((key) => [key, { environment: "LONG" }])),
    });
    return planValues(
      quietSession(client as unknown as ApiClient),
      parseValid(text, { environment }),
      {
        files: { files: [], environment, directory: "shop" },
        isDryRun: false,
      },
    );
  };
  await t.rejects(stage(268), /all are read/);
  await t.rejects(stage(269), /secrets and configs exceed 128 MiB/);
});
