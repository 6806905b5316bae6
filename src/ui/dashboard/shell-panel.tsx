import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Cell, messageOf } from "../../lib/index.ts";
import { type Shell, update, usePage } from "./page.ts";

/** A shell at the foot of the page. It stays open while one looks elsewhere. */
export function ShellPanel({ shell }: { readonly shell: Shell }) {
  const page = usePage();
  const { task, container } = shell;
  const holder = useRef<HTMLDivElement>(null);
  const closer = useRef<HTMLButtonElement>(null);
  const [isLarge, setLarge] = useState(false);
  const [isSpoken] = useState(() => new Cell(false));
  const [end, setEnd] = useState("");
  const [hasOutput, setHasOutput] = useState(false);
  // One that could not open has only its reason to show.
  const isRefused = end !== "" && !hasOutput;
  useLayoutEffect(() => {
    const over = new AbortController();
    const onLeave = () => closer.current?.focus();
    const onOutput = () => setHasOutput(true);
    const element = holder.current as HTMLElement;
    void page
      .runShell(shell, { element, onLeave, onOutput, isSpoken }, over.signal)
      .catch(messageOf)
      .then(setEnd)
      .then(onLeave);
    return () => over.abort();
  }, []);
  return (
    <section
      class={isRefused ? "shell refused" : isLarge ? "shell large" : "shell"}
      aria-labelledby="shell-title"
    >
      <div class="head">
        <h2 id="shell-title">
          Shell in {task.namespace}/{task.name}
          {container && `, ${container}`} <span class="quiet">on {task.node}</span>
        </h2>
        <p role="status" class={end ? "warning" : "quiet roomy"}>
          {end || "Ctrl-] gives the keys back to the page"}
        </p>
        <label class="toggle">
          <input type="checkbox" onChange={(event) => isSpoken.set(event.currentTarget.checked)} />
          Screen reader
        </label>
        <button type="button" class="act size" onClick={() => setLarge(!isLarge)}>
          {isLarge ? "Smaller" : "Larger"}
        </button>
        <button
          type="button"
          class="act"
          ref={closer}
          onClick={() => update(page, { shell: undefined })}
        >
          Close
        </button>
      </div>
      <div class="glass" ref={holder} />
    </section>
  );
}
