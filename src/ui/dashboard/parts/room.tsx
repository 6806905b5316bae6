import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

/**
 * For what changes often: as high as that has ever been. What it holds does not decide its size, so
 * a change is laid out within it, and the rest of the page is left alone.
 */
export function Room({ children }: { readonly children: ComponentChildren }) {
  const held = useRef<HTMLDivElement>(null);
  const [heightPx, setHeightPx] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => {
      const neededPx = Math.ceil(entry?.contentRect.height ?? 0);
      // Not in this frame: a scroll bar may come of it, and resize what is being observed.
      if (neededPx > heightPx) requestAnimationFrame(() => setHeightPx(neededPx));
    });
    if (held.current !== null) observer.observe(held.current);
    return () => observer.disconnect();
  }, [heightPx]);
  // Until it is measured it has its own height: a browser that goes back scrolls to where it was.
  return (
    <div {...(heightPx > 0 && { class: "room", style: { height: `${heightPx}px` } })}>
      <div ref={held}>{children}</div>
    </div>
  );
}
