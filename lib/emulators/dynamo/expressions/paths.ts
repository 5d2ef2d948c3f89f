/**
 * Document paths such as `orders[0].price`, which consist of an attribute name followed by map keys
 * and list indexes. This file resolves, compares and projects them.
 */
import {
  type AttributeValue,
  attributeOf,
  emptyItem,
  type Item,
} from '../values/attribute-value.ts';

export type Path = readonly [name: string, ...steps: (string | number)[]];

export function valueAt(item: Item, path: Path): AttributeValue | undefined {
  let value = attributeOf(item, path[0]);
  for (let index = 1; index < path.length && value !== undefined; index++) {
    value = partOf(value, path[index]!);
  }
  return value;
}

function partOf(value: AttributeValue, step: string | number): AttributeValue | undefined {
  if (typeof step === 'number') return 'L' in value ? value.L[step] : undefined;
  return 'M' in value ? attributeOf(value.M, step) : undefined;
}

/** Formats a path as DynamoDB's error messages do, for example `[orders, [0], price]`. */
export function describePath(path: Path): string {
  const steps = path.map((step) => (typeof step === 'number' ? `[${step}]` : step));
  return `[${steps.join(', ')}]`;
}

/**
 * Classifies two paths of one expression. They `overlap` if one contains the other, and `conflict`
 * if one uses a value as a list and the other as a map.
 */
function clashOf(a: Path, b: Path): 'overlap' | 'conflict' | null {
  const length = Math.min(a.length, b.length);
  for (let index = 0; index < length; index++) {
    if (typeof a[index] !== typeof b[index]) return 'conflict';
    if (a[index] !== b[index]) return null;
  }
  return 'overlap';
}

/** Returns DynamoDB's error message for the first two paths that overlap or conflict, or `null`. */
export function overlapOf(paths: readonly Path[]): string | null {
  for (const [index, path] of paths.entries()) {
    for (const earlier of paths.slice(0, index)) {
      const clash = clashOf(earlier, path);
      if (clash === null) continue;
      const advice = 'must remove or rewrite one of these paths';
      const both = `path one: ${describePath(earlier)}, path two: ${describePath(path)}`;
      return `Two document paths ${clash} with each other; ${advice}; ${both}`;
    }
  }
  return null;
}

/** A trie of path steps. `null` marks the end of a path. */
type Steps = Map<string | number, Steps | null>;

/**
 * Returns the parts of an item that the paths select. Selected list elements keep their order,
 * without gaps.
 */
export function project(item: Item, paths: readonly Path[]): Item {
  const steps: Steps = new Map();
  for (const path of paths) addPath(steps, path);
  return projectMap(item, steps);
}

function addPath(start: Steps, path: Path): void {
  let steps = start;
  for (const step of path.slice(0, -1)) {
    const next = steps.get(step) ?? new Map();
    steps.set(step, next);
    steps = next;
  }
  steps.set(path.at(-1)!, null);
}

function projectMap(item: Item, steps: Steps): Item {
  const result = emptyItem();
  for (const [name, next] of steps) {
    const value = attributeOf(item, name as string);
    const part = value && projectValue(value, next);
    if (part !== undefined) result[name] = part;
  }
  return result;
}

function projectValue(value: AttributeValue, steps: Steps | null): AttributeValue | undefined {
  if (steps === null) return value;
  if ('M' in value) {
    const part = projectMap(value.M, steps);
    return Object.keys(part).length > 0 ? { M: part } : undefined;
  }
  if (!('L' in value)) return undefined;
  const parts = value.L.flatMap((part, index) => {
    const next = steps.get(index);
    return next === undefined ? [] : (projectValue(part, next) ?? []);
  });
  return parts.length > 0 ? { L: parts } : undefined;
}

/** Returns the top-level attributes that a parsed expression refers to. */
export function attributesIn(part: unknown): string[] {
  if (typeof part !== 'object' || part === null) return [];
  if ('kind' in part && part.kind === 'value') return [];
  if ('kind' in part && part.kind === 'path') return [(part as unknown as { path: Path }).path[0]];
  return Object.values(part).flatMap(attributesIn);
}
