import { readdirSync, readFileSync } from "node:fs";

const folder = `${import.meta.dirname}/projects`;

/**
 * Synthetic projects in the proportions of published ones: half for servers, and a quarter each for
 * Swarm and for development. Most are one of 37 applications, with keys such as `container_name` or
 * `driver_opts` about as frequent as in public files. A project that cannot run gives the reason in
 * its first line: `# refused: PART OF THE MESSAGE`.
 */
export const projects = readdirSync(folder).map((name) => {
  const text = readFileSync(`${folder}/${name}`, "utf8");
  return { name, text, refusal: /^# refused: (.*)/.exec(text)?.[1] };
});
