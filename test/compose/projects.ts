import { readdirSync, readFileSync } from "node:fs";

const folder = `${import.meta.dirname}/projects`;

/**
 * Made-up projects in the proportions of those that people publish: half for servers, a quarter
 * each for Swarm and for development. Most are one of 37 applications, with habits such as
 * `container_name` or `driver_opts` dealt out about as often as public files have them. One that
 * cannot run says why in its first line: `# refused: WORDS OF THE MESSAGE`.
 */
export const projects = readdirSync(folder).map((name) => {
  const text = readFileSync(`${folder}/${name}`, "utf8");
  return { name, text, refusal: /^# refused: (.*)/.exec(text)?.[1] };
});
