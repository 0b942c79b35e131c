type Items = Pick<Storage, "getItem" | "setItem" | "removeItem">;

/** A browser that blocks the data of sites throws at the first access. The items then last only until the next load. */
function storageOf(name: "localStorage" | "sessionStorage"): Items {
  try {
    window[name].getItem("");
    return window[name];
  } catch {
    const items = new Map<string, string>();
    return {
      getItem: (key) => items.get(key) ?? null,
      setItem: (key, value) => void items.set(key, value),
      removeItem: (key) => void items.delete(key),
    };
  }
}

export const browserItems = storageOf("localStorage");
export const tabItems = storageOf("sessionStorage");
