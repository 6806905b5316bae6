import t from "tap";
import { z } from "zod";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import {
  formatValidationError,
  parseOptionsFor,
} from "../../src/api/contract/validation-errors.ts";
import { readBackup } from "../../src/cli/backup/backup-file.ts";
import { readToken } from "../../src/cli/session/connection.ts";
import { loadPackage } from "../../src/cli/upgrade/packages.ts";
import { findLimitViolation } from "../../src/compose/load/yaml-limits.ts";
import { quietSession } from "./views.ts";

t.test("YAML over a limit is rejected before the rest is parsed", async (t) => {
  const excess = (text: string) => findLimitViolation({ name: "c.yaml", text });
  for (const opening of ["[", "{a: ", "- ", "? "]) {
    const found = excess(opening.repeat(200_000));
    t.match(found?.message, "nested more than 50 deep");
    t.ok(found !== undefined && found.position.column < 1_000);
  }
  t.match(excess(`[${"a,".repeat(400_000)}]`)?.message, "more than 100000 values");
  t.equal(excess(`a: "${"[".repeat(999)}"\nb: |\n  ${"[".repeat(999)}\n`), undefined);
});

t.test("an endless file is rejected at the size limit", async (t) => {
  const session = quietSession(
    createApiClient({ send: () => Promise.reject(new Error("unused")) }),
  );
  t.throws(() => readToken("/dev/zero", {}), /larger than/);
  await t.rejects(readBackup(session, "/dev/zero"), /larger than/);
  await t.rejects(loadPackage(session, "/dev/zero", []), /larger than/);
});

t.test(
  "validation stops early in a large request, and truncates the errors of a small one",
  async (t) => {
    const faults = (count: number) => {
      const { error } = z
        .array(z.string())
        .safeParse(Array(count).fill(0), parseOptionsFor(2 * count));
      return error && formatValidationError(error).split("\n");
    };
    t.equal(faults(1_000_000)?.length, 1);
    t.equal(faults(60)?.at(-1), "and 10 more");
  },
);
