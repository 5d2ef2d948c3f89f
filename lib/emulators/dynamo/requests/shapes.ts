/**
 * Schema combinators for requests. A shape, as AWS calls it, describes the members, types and
 * constraints of a request. Validation, DynamoDB's error messages and the TypeScript types are all
 * derived from it.
 *
 * As in DynamoDB, validation has two passes. The first stops at the first wrong type, and the
 * second collects up to ten constraint violations.
 */
import { validationError } from '../errors.ts';
import {
  checkValueTypes,
  expectList,
  expectObject,
  expectText,
  namesOf,
  wrongType,
} from '../values/attribute-value.ts';
import {
  type Bounds,
  type InvalidValue,
  isWithin,
  joined,
  type Lengths,
  PROBLEM_COUNT_MAX,
  report,
  reportConstraint,
  reportLength,
  show,
} from './constraint-messages.ts';

export interface Shape<T> {
  readonly isRequired?: boolean;
  /** A special error message that replaces all others if the parameter is missing or empty. */
  readonly missingMessage?: string;
  /**
   * Checks the JSON types, and returns the value without unknown members.
   * @throws {DynamoError} SerializationException
   */
  read(given: unknown): T;
  /** Appends a message to `problems` for each violated constraint. */
  check(value: T, path: string, problems: string[]): void;
  /** Formats the value for error messages. The default is {@link show}. */
  show?(value: T): string;
}

/** The type of the values that a shape describes. */
export type RequestOf<S> = S extends Shape<infer T> ? T : never;
type RequiredShape<T> = Shape<T> & { readonly isRequired: true };
type Members = Readonly<Record<string, Shape<unknown>>>;

/** The type of a structure. Optional members may be absent, but are never `undefined`. */
export type StructureOf<M> = {
  readonly [Name in keyof M as M[Name] extends { isRequired: true } ? Name : never]: RequestOf<
    M[Name]
  >;
} & {
  readonly [Name in keyof M as M[Name] extends { isRequired: true } ? never : Name]?: RequestOf<
    M[Name]
  >;
};

export function required<T>(shape: Shape<T>): RequiredShape<T> {
  return { ...shape, isRequired: true };
}

/** Marks a parameter as required, with a special error message for its absence. */
export function requiredWithMessage<T>(shape: Shape<T>, missingMessage: string): RequiredShape<T> {
  return { ...shape, isRequired: true, missingMessage };
}

export function text({
  pattern,
  ...bounds
}: Bounds & { readonly pattern?: string } = {}): Shape<string> {
  const expression = pattern === undefined ? null : new RegExp(`^${pattern}$`);
  return {
    // JSON can contain lone surrogates, which are not allowed in keys.
    read: (given) => expectText(given).toWellFormed(),
    check(value, path, problems) {
      if (expression !== null && !expression.test(value)) {
        report(problems, shown(value, path), `satisfy regular expression pattern: ${pattern}`);
      }
      if (!isWithin(value.length, bounds)) {
        reportLength(value.length, bounds, shown(value, path), problems);
      }
    },
  };
}

export function oneOf<const T extends string>(...values: readonly T[]): Shape<T> {
  return {
    read: (given) => expectText(given) as T,
    check(value, path, problems) {
      if (values.includes(value)) return;
      report(problems, shown(value, path), `satisfy enum value set: [${values.join(', ')}]`);
    },
  };
}

export const flag: Shape<boolean> = {
  read(given) {
    if (typeof given === 'boolean') return given;
    throw wrongType(given, 'Boolean');
  },
  check() {},
};

/** DynamoDB clamps integer parameters to 32 bits. */
const INT32_MAX = 2 ** 31 - 1;

export function integer(bounds: Bounds = {}): Shape<number> {
  const { min, max, isHidden } = bounds;
  return {
    read(given) {
      if (typeof given === 'number') {
        return Math.trunc(Math.min(Math.max(given, -INT32_MAX - 1), INT32_MAX));
      }
      throw wrongType(given, 'Integer');
    },
    check(value, path, problems) {
      if (isWithin(value, bounds)) return;
      const subject = { ...shown(value, path), isHidden };
      if (min !== undefined && value < min) {
        report(problems, subject, `have value greater than or equal to ${min}`);
      }
      if (max !== undefined && value > max) {
        report(problems, subject, `have value less than or equal to ${max}`);
      }
    },
  };
}

/**
 * The shape of an attribute value. Only its JSON types are checked here, and the operation
 * validates its content.
 */
export const attributeValue: Shape<Record<string, unknown>> = {
  read(given) {
    checkValueTypes(given);
    return given as Record<string, unknown>;
  },
  check() {},
};

export function list<T>(member: Shape<T>, bounds: Bounds = {}): Shape<readonly T[]> {
  const showList = (values: readonly T[]) => `[${joined(values, member.show ?? show)}]`;
  return {
    show: showList,
    read: (given) => expectList(given).map((part) => member.read(part)),
    check(values, path, problems) {
      if (!isWithin(values.length, bounds)) {
        reportLength(values.length, bounds, { path, text: () => showList(values) }, problems);
      }
      for (const [index, value] of values.entries()) {
        member.check(value, `${path}.${index + 1}.member`, problems);
      }
    },
  };
}

/** The constraints on the keys of a map parameter. */
interface NameRule extends Lengths {
  readonly pattern: string;
  /** Returns true for names that these constraints do not apply to. */
  readonly isExempt: (name: string) => boolean;
}

export function record<T>(
  member: Shape<T>,
  {
    names,
    lengths,
    ...bounds
  }: Bounds & {
    readonly names?: NameRule;
    readonly lengths?: Lengths;
  } = {},
): Shape<Readonly<Record<string, T>>> {
  const showPart = member.show ?? show;
  const showRecord = (values: Readonly<Record<string, T>>) =>
    `{${joined(Object.entries(values), ([name, value]) => `${name}=${showPart(value)}`)}}`;
  return {
    show: showRecord,
    read(given) {
      const result = Object.create(null) as Record<string, T>;
      const content = expectObject(given);
      for (const name of namesOf(content)) result[name] = member.read(content[name]);
      return result;
    },
    check(values, path, problems) {
      const entries = Object.entries(values);
      const subject = { path, text: () => showRecord(values) };
      if (!isWithin(entries.length, bounds)) {
        reportLength(entries.length, bounds, subject, problems);
      }
      if (names !== undefined) checkNames(values, names, subject, problems);
      // All lists with an invalid length are reported in one message.
      if (lengths && entries.some(([, list]) => !isWithin((list as unknown[]).length, lengths))) {
        reportConstraint(
          problems,
          subject,
          `Map value must satisfy constraint: [${rulesOf(lengths)}]`,
        );
      }
      for (const [name, value] of entries) member.check(value, `${path}.${name}.member`, problems);
    },
  };
}

/** Validates the keys of a map parameter, and reports all invalid keys in one message. */
function checkNames(
  values: object,
  rule: NameRule,
  subject: InvalidValue,
  problems: string[],
): void {
  const found: string[] = [];
  for (const name of Object.keys(values))
    if (!rule.isExempt(name)) text(rule).check(name, '', found);
  if (found.length === 0) return;
  const pattern = `Member must satisfy regular expression pattern: ${rule.pattern}`;
  reportConstraint(
    problems,
    subject,
    `Map keys must satisfy constraint: [${rulesOf(rule)}, ${pattern}]`,
  );
}

function rulesOf({ min, max }: Lengths): string {
  return `Member must have length less than or equal to ${max}, Member must have length greater than or equal to ${min}`;
}

export interface Structure<M extends Members> extends Shape<StructureOf<M>> {
  readonly members: M;
}

/** @param type The structure's type name in error messages. */
export function structure<const M extends Members>(members: M, type?: string): Structure<M> {
  const shapes = Object.entries(members).map(
    ([name, shape]) => [name, `${name[0]!.toLowerCase()}${name.slice(1)}`, shape] as const,
  );
  const withMissingMessage = shapes.filter(
    ([, , { missingMessage }]) => missingMessage !== undefined,
  );
  const showMembers = (value: StructureOf<M>) =>
    joined(shapes, ([name, shownName, shape]) => {
      const part = (value as Record<string, unknown>)[name];
      return `${shownName}=${part === undefined ? null : (shape.show ?? show)(part)}`;
    });
  return {
    members,
    ...(type !== undefined && { show: (value) => `${type}(${showMembers(value)})` }),
    read(given) {
      const content = expectObject(given);
      const result: Record<string, unknown> = {};
      for (const [name, , shape] of shapes) {
        const part = content[name] ?? null;
        if (part !== null && Object.hasOwn(content, name)) result[name] = shape.read(part);
      }
      return result as StructureOf<M>;
    },
    check(value, path, problems) {
      for (const [name, , { missingMessage }] of withMissingMessage) {
        const part = (value as Record<string, unknown>)[name];
        if (part === undefined || isEmptyMap(part)) throw validationError(missingMessage!);
      }
      for (const [name, shownName, shape] of shapes) {
        const part = (value as Record<string, unknown>)[name];
        // Most optional members are absent, so they are skipped before their path is built.
        if (part === undefined && shape.isRequired !== true) continue;
        const ownPath = path === '' ? shownName : `${path}.${shownName}`;
        if (part !== undefined) shape.check(part, ownPath, problems);
        else report(problems, { path: ownPath, text: null }, 'not be null');
      }
    },
  };
}

function isEmptyMap(value: unknown): boolean {
  return typeof value === 'object' && Object.keys(value!).length === 0;
}

function shown(value: unknown, path: string): InvalidValue {
  return { path, text: () => show(value) };
}

/** The shape of a parameter that is accepted but has no effect in Ringlet. */
export const ignored: Shape<unknown> = { read: () => true, check() {} };

/**
 * Returns the shape of a parameter that Ringlet does not support. It is rejected, because ignoring
 * it would silently change the request's meaning.
 */
export function unsupportedParameter(name: string, advice: string): Shape<never> {
  return {
    read() {
      throw validationError(`${name} is not supported by Ringlet: ${advice}`);
    },
    check() {},
  };
}

/**
 * Parses and validates a request.
 * @throws {DynamoError} SerializationException, or ValidationException with the violated
 * constraints
 */
export function readRequest<T>(shape: Shape<T>, given: unknown): T {
  const request = shape.read(given);
  const problems: string[] = [];
  shape.check(request, '', problems);
  const count = Math.min(problems.length, PROBLEM_COUNT_MAX);
  if (count === 0) return request;
  const errors = count === 1 ? 'error' : 'errors';
  const all = problems.slice(0, count).join('; ');
  throw validationError(`${count} validation ${errors} detected: ${all}`);
}
