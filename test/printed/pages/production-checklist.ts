import type { PageSetup } from "../transcripts/setup.ts";

const shop = `
services:
  web: {image: "example/web:1"}
  db:
    image: postgres:17
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.hostname == n2]}}
volumes:
  data:
`;

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/production-checklist.md",
    engines: true,
    files: { "compose.yaml": shop },
    before: ["skein up"],
  },
];
