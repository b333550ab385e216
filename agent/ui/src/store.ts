import { useLayoutEffect, useState } from "preact/hooks";

/** A value outside the component tree that components can subscribe to. */
export class Store<T> {
  readonly listeners = new Set<() => void>();

  constructor(public value: T) {}

  set(value: T) {
    if (value === this.value) return;
    this.value = value;
    for (const listener of [...this.listeners]) listener();
  }

  subscribe(listener: () => void) {
    this.listeners.add(listener);
    return () => {
      this.listeners.delete(listener);
    };
  }
}

export function useStore<T>(store: Store<T>): T {
  const [, update] = useState(store.value);
  useLayoutEffect(() => {
    update(store.value);
    return store.subscribe(() => update(store.value));
  }, [store]);
  return store.value;
}

export const visible = new Store(!document.hidden);
document.addEventListener("visibilitychange", () => visible.set(!document.hidden));

/** The time, updated every second while the tab is visible. */
export const clock = new Store(Date.now());
setInterval(() => {
  if (visible.value) clock.set(Date.now());
}, 1000);

export function mediaQuery(text: string): Store<boolean> {
  const query = matchMedia(text);
  const store = new Store(query.matches);
  query.addEventListener("change", () => store.set(query.matches));
  return store;
}

export const phone = mediaQuery("(max-width: 600px)");
