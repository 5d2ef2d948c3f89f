/** Formats DynamoDB's error messages for request parameters that violate a constraint. */
import { shorten } from '../../../core/base/check.ts';

/** The maximum number of constraint violations in one error message. */
export const PROBLEM_COUNT_MAX = 10;
/**
 * Values are truncated to this length, because ten messages that quote a long value could be much
 * larger than the request.
 */
const SHOWN_LENGTH_MAX = 10_000;

/** A minimum and a maximum length. */
export type Lengths = Required<Pick<Bounds, 'min' | 'max'>>;

export interface Bounds {
  readonly min?: number | undefined;
  readonly max?: number | undefined;
  /**
   * If true, the error message omits the value and capitalizes the name as in the request. DynamoDB
   * does this for a few parameters.
   */
  readonly isHidden?: boolean;
}

/** A value that violates a constraint. */
export interface InvalidValue {
  readonly path: string;
  /** Formats the value for the message. It is `null` if the value is missing. */
  readonly text: (() => string) | null;
  readonly isHidden?: boolean | undefined;
}

export function report(problems: string[], shown: InvalidValue, rule: string): void {
  reportConstraint(problems, shown, `Member must ${rule}`);
}

export function reportConstraint(
  problems: string[],
  { path, text, isHidden = false }: InvalidValue,
  constraint: string,
): void {
  // An error message lists a limited number of constraint violations, so further ones are not
  // formatted.
  if (problems.length >= PROBLEM_COUNT_MAX) return;
  const value = text === null ? ' null' : isHidden ? '' : ` '${shorten(text(), SHOWN_LENGTH_MAX)}'`;
  const shownPath = shorten(isHidden ? asGiven(path) : path, SHOWN_LENGTH_MAX);
  problems.push(`Value${value} at '${shownPath}' failed to satisfy constraint: ${constraint}`);
}

export function isWithin(size: number, { min, max }: Bounds): boolean {
  return (min === undefined || size >= min) && (max === undefined || size <= max);
}

/**
 * Reports a length violation. Callers check {@link isWithin} first, because most values are valid.
 */
export function reportLength(
  length: number,
  { min, max, isHidden }: Bounds,
  shown: InvalidValue,
  problems: string[],
): void {
  if (min !== undefined && length < min) {
    report(problems, { ...shown, isHidden }, `have length greater than or equal to ${min}`);
  }
  if (max !== undefined && length > max) {
    report(problems, { ...shown, isHidden }, `have length less than or equal to ${max}`);
  }
}

/**
 * Capitalizes the first and last part of a path such as `requestItems.users.member.keys`, which are
 * parameter names.
 */
function asGiven(path: string): string {
  const parts = path.split('.');
  for (const index of [0, parts.length - 1]) {
    parts[index] = `${parts[index]![0]?.toUpperCase() ?? ''}${parts[index]!.slice(1)}`;
  }
  return parts.join('.');
}

/** Formats a value for an error message: a list as `[a, b]`, and a map as `{name=value}`. */
export function show(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  if (Array.isArray(value)) return `[${joined(value, show)}]`;
  return `{${joined(Object.entries(value), ([name, part]) => `${name}=${show(part)}`)}}`;
}

/** Joins formatted parts with commas, and stops once the result is too long to be shown. */
export function joined<T>(parts: readonly T[], showPart: (part: T) => string): string {
  let text = '';
  for (const [index, part] of parts.entries()) {
    text += `${index === 0 ? '' : ', '}${showPart(part)}`;
    if (text.length > SHOWN_LENGTH_MAX) break;
  }
  return text;
}
