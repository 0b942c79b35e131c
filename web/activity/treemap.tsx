import { hierarchy, treemap } from "d3-hierarchy";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useWindowEvent } from "../parts/route.ts";
import { keysText, size } from "../quantities.ts";

export interface Space {
  readonly keys: number;
  readonly liveBytes: number;
  readonly historyBytes: number;
}

export interface Tile extends Space {
  readonly label: string;
  readonly kind: "folder" | "key" | "rest";
  readonly href: string;
}

export const totalOf = ({ liveBytes, historyBytes }: Space) => liveBytes + historyBytes;

const height = 300;

/** Draws each tile as a link whose area is its space. The hatched part of a tile is its history. */
export function Treemap({ tiles }: { tiles: readonly Tile[] }) {
  const frame = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(1);
  // Before the first paint the page is not in the document, and has no width.
  const measure = () => setWidth(frame.current?.clientWidth || Math.min(innerWidth, 1100));
  useLayoutEffect(measure);
  useWindowEvent("resize", measure);
  const root = hierarchy<Tile | undefined>(undefined, (tile) => (tile ? undefined : tiles)).sum((tile) =>
    tile ? totalOf(tile) : 0,
  );
  const { children = [] } = treemap<Tile | undefined>().size([width, height])(root);
  return (
    <div class="treemap" ref={frame} style={{ height: `${height}px` }}>
      {children.map(({ data, x0, x1, y0, y1 }) => {
        const tile = data!;
        const title = `${tile.label}: ${keysText(tile.keys)}, ${size(tile.liveBytes)} live, ${size(tile.historyBytes)} history`;
        const style = {
          left: `${(100 * x0) / width}%`,
          width: `${(100 * (x1 - x0)) / width}%`,
          top: `${y0}px`,
          height: `${y1 - y0}px`,
          "--history": `${(100 * tile.historyBytes) / totalOf(tile)}%`,
        };
        return (
          <a key={tile.href} href={tile.href} data-kind={tile.kind} style={style} title={title}>
            {x1 - x0 > 56 && y1 - y0 > 26 && <b class="code">{tile.label}</b>}
            {x1 - x0 > 56 && y1 - y0 > 48 && <span>{size(totalOf(tile))}</span>}
          </a>
        );
      })}
    </div>
  );
}
