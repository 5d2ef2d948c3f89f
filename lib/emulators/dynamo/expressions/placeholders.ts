/**
 * Validates `ExpressionAttributeNames` and `ExpressionAttributeValues`, and resolves the
 * placeholders `#name` and `:value`.
 */
import { DynamoError, validationError } from '../errors.ts';
import {
  type AttributeValue,
  problemOfName,
  readAttributeValue,
} from '../values/attribute-value.ts';

const PLACEHOLDER_BYTES_MAX = 255;

export interface PlaceholderParameters {
  readonly ExpressionAttributeNames?: Readonly<Record<string, string>>;
  readonly ExpressionAttributeValues?: Readonly<Record<string, unknown>>;
}

/** The placeholders of a request. Each must be used by one of its expressions. */
export class Placeholders {
  private readonly names: ReadonlyMap<string, string>;
  private readonly values: ReadonlyMap<string, AttributeValue>;
  private readonly unused: Set<string>;

  /**
   * @param expressions The request's expressions, by parameter name.
   * @throws {DynamoError} ValidationException
   */
  constructor(
    { ExpressionAttributeNames: names, ExpressionAttributeValues: values }: PlaceholderParameters,
    expressions: Readonly<Record<string, unknown>>,
  ) {
    const isWithout = (parameters: readonly string[]) =>
      parameters.every((name) => expressions[name] === undefined);
    const all = Object.keys(expressions);
    if (names !== undefined && isWithout(all)) {
      throw validationError(
        'ExpressionAttributeNames can only be specified when using expressions',
      );
    }
    // A projection cannot use value placeholders.
    const missing = all.filter((name) => name !== 'ProjectionExpression');
    if (values !== undefined && isWithout(missing)) {
      const problem = `${missing.join(' and ')} ${missing.length > 1 ? 'are' : 'is'} null`;
      throw validationError(
        `ExpressionAttributeValues can only be specified when using expressions: ${problem}`,
      );
    }
    this.names = new Map(checkNames('ExpressionAttributeNames', '#', names));
    for (const [placeholder, name] of this.names) checkAttributeName(placeholder, name);
    this.values = new Map(
      checkNames('ExpressionAttributeValues', ':', values).map(([name, value]) => [
        name,
        readValue(name, value),
      ]),
    );
    this.unused = new Set([...this.names.keys(), ...this.values.keys()]);
  }

  nameOf(placeholder: string): string | undefined {
    this.unused.delete(placeholder);
    return this.names.get(placeholder);
  }

  valueOf(placeholder: string): AttributeValue | undefined {
    this.unused.delete(placeholder);
    return this.values.get(placeholder);
  }

  /**
   * Rejects placeholders that no expression used. Call this after parsing all expressions.
   * @throws {DynamoError} ValidationException
   */
  checkUnused(): void {
    if (this.unused.size === 0) return;
    const unused = [...this.unused];
    const names = unused.filter((name) => name.startsWith('#'));
    const isNames = names.length > 0;
    const kind = isNames ? 'Names' : 'Values';
    const keys = (isNames ? names : unused).join(', ');
    throw validationError(
      `Value provided in ExpressionAttribute${kind} unused in expressions: keys: {${keys}}`,
    );
  }
}

function checkNames<T>(
  parameter: string,
  sign: string,
  given: Readonly<Record<string, T>> | undefined,
): [string, T][] {
  if (given === undefined) return [];
  const entries = Object.entries(given);
  if (entries.length === 0) throw validationError(`${parameter} must not be empty`);
  for (const [name] of entries) {
    if (
      name.length > PLACEHOLDER_BYTES_MAX ||
      !/^[#:][A-Za-z0-9_]+$/.test(name) ||
      name[0] !== sign
    ) {
      throw validationError(`${parameter} contains invalid key: Syntax error; key: "${name}"`);
    }
  }
  return entries;
}

function checkAttributeName(placeholder: string, name: string): void {
  const problem = name === '' ? 'Empty attribute name' : problemOfName(name);
  if (problem === null) return;
  throw validationError(
    `ExpressionAttributeNames contains invalid value: ${problem} for key ${placeholder}`,
  );
}

function readValue(name: string, value: unknown): AttributeValue {
  try {
    return readAttributeValue(value);
  } catch (error) {
    if (!(error instanceof DynamoError)) throw error;
    throw validationError(
      `ExpressionAttributeValues contains invalid value: ${error.message} for key ${name}`,
    );
  }
}
