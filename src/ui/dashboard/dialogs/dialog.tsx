import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { updateUi, useDashboard } from "../context.ts";
import { focusView } from "../keyboard.ts";

type DialogProps = {
  readonly title: string;
  readonly class?: string;
  readonly children: ComponentChildren;
};

/** A native modal dialog, which traps the focus, closes on Esc and then restores the focus. */
export function Dialog(props: DialogProps) {
  const dashboard = useDashboard();
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = element.current;
    const opener = document.activeElement;
    dialog?.showModal();
    return () => {
      dialog?.close();
      if (!opener?.isConnected) focusView();
    };
  }, []);
  return (
    <dialog
      ref={element}
      class={props.class}
      aria-labelledby="dialog-title"
      closedby="any"
      onCancel={() => updateUi(dashboard, { overlay: undefined })}
    >
      <h2 id="dialog-title" class="title">
        {props.title}
      </h2>
      {props.children}
    </dialog>
  );
}

/** Focused by default in dialogs without input, so that a stray key press is harmless. */
export function CloseButton({ label }: { readonly label?: string }) {
  const dashboard = useDashboard();
  return (
    <button
      type="button"
      class="button"
      autofocus={label === undefined}
      onClick={() => updateUi(dashboard, { overlay: undefined })}
    >
      {label ?? "Close"}
    </button>
  );
}
