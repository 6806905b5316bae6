// Collects the licence texts that must ship with bundled code.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../run.ts";
import type { Component } from "./components.ts";

const licenceFile = /^(?:third-party-)?(?:licen[cs]e|copying|(?:copyright)?notice)/i;
const licenceHeading = /^#* *licen[cs]e\s*$/im;

/** The grant and the last clause of each family of licences. A name or a link has neither. */
const completeTerms = {
  mit: /Permission is hereby granted.* DEALINGS IN THE SOFTWARE/i,
  isc: /Permission to use, copy, modify.* PERFORMANCE OF THIS SOFTWARE/i,
  bsd: /Redistribution and use in source and binary forms.* POSSIBILITY OF SUCH DAMAGE/i,
  apache: /Grant of Copyright License.* Accepting Warranty or Additional Liability/i,
};

/** @throws if a component has no complete text */
export function formatLicences(components: readonly Component[]): string {
  const entries = components.map((component) => {
    const { name, version, licence, description = "" } = component;
    const parts = [`${name} ${version} (${licence})`, description, ...collectTexts(component)];
    return parts
      .map((part) => part.trim())
      .filter((part) => part !== "")
      .join("\n\n");
  });
  return `${entries.join(`\n\n${"-".repeat(80)}\n\n`)}\n`;
}

function collectTexts(component: Component): readonly string[] {
  const { name, version, licence } = component;
  const texts = readFiles(component, licenceFile);
  if (texts.some(isComplete)) return texts;

  const [readme = ""] = readFiles(component, /^readme/i);
  const [, section = ""] = readme.split(licenceHeading);
  if (isComplete(section)) return [...texts, section];

  // This text names no copyright holder, so Skein's copy fits every package.
  if (licence.split(" OR ").includes("Apache-2.0"))
    return [...texts, readFileSync(join(root, "LICENSE"), "utf8")];

  const supplement = join(import.meta.dirname, "licences", `${name}.txt`);
  const supplied = existsSync(supplement) ? readFileSync(supplement, "utf8") : "";
  if (isComplete(supplied)) return [...texts, supplied];
  throw new Error(
    `${name} ${version} has no complete text of its licence, ${licence}. Put the text into ${supplement}, or add a new kind of licence to ${import.meta.filename}.`,
  );
}

function isComplete(text: string): boolean {
  const oneLine = text.replaceAll(/\s+/g, " ");
  return Object.values(completeTerms).some((terms) => terms.test(oneLine));
}

function readFiles({ directory }: Component, pattern: RegExp): readonly string[] {
  if (directory === undefined) return [];
  return readdirSync(directory)
    .filter((name) => pattern.test(name))
    .sort()
    .map((name) => readFileSync(join(directory, name), "utf8"));
}
