/**
 * A tagged template for HTML and SVG. Interpolated values are escaped unless they are
 * {@link Markup} themselves.
 */

export class Markup {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

type Part = Markup | string | number | readonly Part[];

const entities: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
};

/**
 * Builds markup from a template, and escapes the interpolated strings.
 * @example markup`<p title="${name}">${parts}</p>`
 */
export function markup(strings: TemplateStringsArray, ...parts: readonly Part[]): Markup {
  return new Markup(String.raw({ raw: strings }, ...parts.map(textOf)));
}

function textOf(part: Part): string {
  if (part instanceof Markup) return part.text;
  if (typeof part === 'object') return part.map(textOf).join('');
  return String(part).replace(/[&<>"]/g, (character) => entities[character]!);
}

/**
 * The SVG paths of the marker shapes, centered on the origin. They distinguish series even without
 * color.
 */
export const shapes = {
  circle: (r: number) => `M${-r},0a${r},${r} 0 1 0 ${2 * r},0a${r},${r} 0 1 0 ${-2 * r},0z`,
  square: (r: number) => `M${-r},${-r}h${2 * r}v${2 * r}h${-2 * r}z`,
  triangle: (r: number) => `M0,${-1.4 * r}l${1.2 * r},${2.1 * r}h${-2.4 * r}z`,
  diamond: (r: number) =>
    `M0,${-1.4 * r}l${1.4 * r},${1.4 * r}l${-1.4 * r},${1.4 * r}l${-1.4 * r},${-1.4 * r}z`,
} as const;

/**
 * Draws a marker with the given outline at a position.
 * @param look The SVG attributes of the outline, for charts without a style sheet.
 * @param label The text next to the marker, whose coordinates are relative to the marker.
 */
export function drawMark(
  outline: string,
  x: string | number,
  y: string | number,
  look: Markup | '',
  label: Markup | '' = '',
): Markup {
  return markup`<svg class="mark" overflow="visible" x="${x}" y="${y}"><path d="${outline}" ${look}/>${label}</svg>\n`;
}
