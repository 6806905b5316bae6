import type { AutomationCredentials } from "../../../src/features/secrets/io/automation-credentials.ts";

/** Keeps credentials as plain JSON, for tests without a cluster key. */
export const unsealedCredentials = {
  seal: (_: unknown, secrets: object) => ({ key: "a2V5", box: JSON.stringify(secrets) }),
  open: ({ credentials }: { credentials: { box: string } }) => JSON.parse(credentials.box),
} as unknown as AutomationCredentials;
