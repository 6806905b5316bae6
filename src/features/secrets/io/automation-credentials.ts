// Seals and opens the passwords, keys and secret URLs of automation records.

import { z } from "zod";
import { type Abortable, CodedError } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import type { Automation, AutomationName } from "../../../model/state/automation/automation.ts";
import { describeAutomation } from "../../../model/state/automation/records.ts";
import type { Envelope } from "../../../model/state/index.ts";
import { automationKey } from "../../../model/state/keys/sealed-name.ts";
import type { KeyService } from "./key-service.ts";

type Credentials = Readonly<Record<string, string | undefined>>;

const maxBytes = 64 * 1024;
const credentialsSchema = z.record(z.string(), z.string());

export type AutomationCredentials = ReturnType<typeof createAutomationCredentials>;

export function createAutomationCredentials(
  keys: Pick<KeyService, "seal" | "sealFor" | "open" | "openAsVoter">,
) {
  return {
    /** Works on any node. */
    seal(record: AutomationName, credentials: Credentials): Envelope {
      const plain = Buffer.from(JSON.stringify(credentials));
      if (plain.length <= maxBytes) return keys.seal(automationKey(record), plain);
      throw new CodedError(
        "usage",
        `The credentials of the ${describeAutomation(record)} exceed ${formatBytes(maxBytes)}. Check the files that you named.`,
      );
    },
    /** Works only on a voter, and needs no quorum. */
    open(record: Pick<Automation, "kind" | "name" | "credentials">): Credentials {
      if (record.credentials === undefined) return {};
      const plain = keys.openAsVoter(automationKey(record), record.credentials);
      return decodeCredentials(plain);
    },
    /**
     * Works for a receiver on the `fallbackReporters`, and for the settings on every node. After
     * the first call it needs no voter.
     */
    async openShared(
      record: Automation<"receiver" | "settings">,
      options: Abortable,
    ): Promise<Credentials> {
      if (record.credentials === undefined) return {};
      const plain = await keys.open(automationKey(record), record.credentials, options);
      return decodeCredentials(Buffer.from(plain));
    },
    /** Reseals them for the key of a backup, on a voter. */
    sealFor: (publicKey: string, record: Automation) =>
      record.credentials &&
      keys.sealFor(Buffer.from(publicKey, "base64url"), automationKey(record), record.credentials),
  };
}

export function decodeCredentials(plain: Buffer): Record<string, string> {
  return credentialsSchema.parse(JSON.parse(plain.toString()));
}
