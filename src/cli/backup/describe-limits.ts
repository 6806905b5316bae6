// Says what a backup file does not protect.

import { maskSecretVariable } from "../../api/views/secret-heuristics.ts";
import { allServices, listAttachments } from "../../client/backup/attachments.ts";
import type { BackupContent } from "../../client/backup/backup-format.ts";
import { containersOf } from "../../model/spec/index.ts";
import { serviceKeyOf } from "../../model/state/index.ts";

type Content = Pick<BackupContent, "services" | "objects"> & {
  readonly storage: readonly unknown[];
};

const maxNames = 5;

export function describeLimits(
  content: Content,
  { isEncrypted }: { readonly isEncrypted: boolean },
): readonly string[] {
  const lines: string[] = [];
  if (!isEncrypted) {
    const passwords = listPasswordVariables(content);
    const examples = passwords.length > 0 ? `, such as ${formatNames(passwords)}` : "";
    lines.push(
      `warning: the file is not encrypted. Whoever reads it sees all variables, commands and configs, with any password in them${examples}. To encrypt it, give a passphrase.`,
    );
  }
  const images = listAttachments(content).filter(({ blobs }) => blobs === undefined);
  const absent = images.map(({ label }) => label);
  if (content.storage.length > 0) absent.unshift("the data of volumes");
  if (absent.length > 0)
    lines.push(
      `notice: a backup file does not hold ${formatNames(absent)}. An off-site backup does: skein backup --to URL --secret NAME`,
    );
  return lines;
}

function listPasswordVariables(content: Content): readonly string[] {
  const found = new Set<string>();
  for (const spec of allServices(content)) {
    for (const { template } of containersOf(spec.template)) {
      for (const [name, value] of Object.entries(template.environment)) {
        if (maskSecretVariable(name, value) !== value)
          found.add(`${name} of ${serviceKeyOf(spec)}`);
      }
    }
  }
  return [...found];
}

function formatNames(names: readonly string[]): string {
  const more = names.length > maxNames ? [`${names.length - maxNames} more`] : [];
  return new Intl.ListFormat("en").format([...names.slice(0, maxNames), ...more]);
}
