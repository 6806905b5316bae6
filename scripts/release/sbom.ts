// The software bill of materials, in CycloneDX 1.6. It has no timestamp or serial number, because
// the installer recognizes a build by the digest of its files.

import type { Component } from "./components.ts";

export const sbomName = "sbom.cdx.json";

type Entry = { readonly "bom-ref": string; readonly [field: string]: unknown };

export function formatSbom(product: Component, components: readonly Component[]): string {
  // A package URL would claim this name in the npm registry.
  const { directory: _, ...unpublished } = product;
  return formatDocument({ ...toEntry(unpublished), type: "application" }, components.map(toEntry));
}

/** For the Debian packages, which contain the Node.js that the npm package only depends on. */
export function addNodeToSbom(
  sbom: string,
  node: { readonly packageName: string; readonly version: string; readonly sha256: string },
): string {
  const { metadata, components } = JSON.parse(sbom);
  const { packageName: name, version } = node;
  const entry = {
    "bom-ref": `${name}@${version}`,
    type: "application",
    name,
    version,
    description: "The Node.js executable. Its LICENSE file lists the libraries in it.",
    licenses: [{ expression: "MIT" }],
    purl: toPackageUrl(name, version),
    // Advisories for Node.js name this, and not the npm package.
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
    hashes: [{ alg: "SHA-256", content: node.sha256 }],
  };
  return formatDocument(metadata.component, [...components, entry]);
}

function toEntry({ type, name, version, description, licence, directory }: Component): Entry {
  return {
    "bom-ref": `${name}@${version}`,
    type,
    name,
    version,
    description,
    licenses: [{ expression: licence }],
    purl: directory === undefined ? undefined : toPackageUrl(name, version),
  };
}

function toPackageUrl(name: string, version: string): string {
  return `pkg:npm/${name.replace("@", "%40")}@${encodeURIComponent(version)}`;
}

function formatDocument(product: Entry, components: readonly Entry[]): string {
  const dependsOn = components.map((component) => component["bom-ref"]);
  const document = {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    version: 1,
    metadata: { component: product },
    components,
    dependencies: [{ ref: product["bom-ref"], dependsOn }],
  };
  return `${JSON.stringify(document, null, 2)}\n`;
}
