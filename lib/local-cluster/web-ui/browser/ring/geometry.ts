/**
 * Points and paths around the center of the ring diagram. An angle is a fraction of a full turn,
 * clockwise from the top.
 */

export interface Point {
  readonly x: number;
  readonly y: number;
}

export function pointAt(angle: number, radius: number): Point {
  const radians = 2 * Math.PI * angle;
  return { x: radius * Math.sin(radians), y: -radius * Math.cos(radians) };
}

/** Returns a point as the coordinates of an SVG path. */
export function coordinatesAt(angle: number, radius: number): string {
  const { x, y } = pointAt(angle, radius);
  return `${x.toFixed(2)} ${y.toFixed(2)}`;
}

/** Returns the SVG path command that continues along a circle from one angle to another. */
export function arcTo(from: number, to: number, radius: number): string {
  const flags = `${Math.abs(to - from) > 0.5 ? 1 : 0} ${to > from ? 1 : 0}`;
  return `A${radius} ${radius} 0 ${flags} ${coordinatesAt(to, radius)}`;
}

export function sectorPath(from: number, to: number, inner: number, outer: number): string {
  return `M${coordinatesAt(from, outer)}${arcTo(from, to, outer)}L${coordinatesAt(to, inner)}${arcTo(to, from, inner)}Z`;
}
