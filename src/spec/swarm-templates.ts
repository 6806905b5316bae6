/** Whether Swarm would fill something in: `{{.Task.Slot}}`, `{{index .Service.Labels "a"}}`. */
export function holdsSwarmTemplate(text: string): boolean {
  return /\{\{(?:[^{}]{0,100}[\s(-])?\.(?:Node|Service|Task)\.[A-Z]/.test(text);
}
