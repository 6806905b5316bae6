// The record of the daemon settings that apply to every node without a flag of its own.
// See docs/design/consensus.md#cluster-settings.

import { z } from "zod";
import { type SettingName, settingNames } from "./setting-names.ts";

export const maxSettingLength = 4_096;

/** Stands for the part of a value that is not shown or gossiped, such as a proxy's login. */
export const hiddenPart = "***";

export const clusterSettingsName = { kind: "settings", name: "cluster" } as const;

function forEachSetting<Schema extends z.ZodType>(schema: Schema) {
  const entries = settingNames.map((name) => [name, schema.optional()]);
  return z.object(Object.fromEntries(entries) as Record<SettingName, z.ZodOptional<Schema>>);
}

export const settingValuesSchema = forEachSetting(z.string().max(maxSettingLength));

export const clusterSettingsSchemas = {
  /** The login of the outbound proxy is not here, but in the credentials. */
  spec: settingValuesSchema,
  status: z.object({
    /** For each value that was adopted from flags, the ids of the nodes that it came from. */
    adoptedFrom: forEachSetting(z.array(z.string())),
  }),
};

/** Splits the URL of a proxy into `USER:PASSWORD` and the rest. */
export function splitProxyLogin(text: string): { url: string; login: string | undefined } {
  const login = /^https?:\/\/([^@]*)@/.exec(text)?.[1];
  return { url: text.replace(/\/\/[^@]*@/, "//"), login };
}

export function withProxyLogin(url: string, login: string | undefined): string {
  return login === undefined ? url : url.replace("//", () => `//${login}@`);
}
