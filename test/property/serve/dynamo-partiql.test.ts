/**
 * Tests that the PartiQL parser round-trips conditions, and rejects invalid input with DynamoDB's
 * errors.
 */
import { fc, testProp } from '@fast-check/ava';
import { DynamoError } from '../../../lib/emulators/dynamo/errors.ts';
import type {
  Condition,
  Operand,
} from '../../../lib/emulators/dynamo/expressions/condition-nodes.ts';
import type { Path } from '../../../lib/emulators/dynamo/expressions/paths.ts';
import { readStatement } from '../../../lib/emulators/dynamo/partiql/statement.ts';
import type { AttributeValue } from '../../../lib/emulators/dynamo/values/attribute-value.ts';
import { cpuTimeMs } from '../../../workers/system/processes.ts';
import '../../helpers/runner/same-cases.ts';

const name = fc.oneof(
  fc.constantFrom('a', 'total', '$x_1', 'select', 'size', 'a.b', '"', 'x"y'),
  fc.string({ minLength: 1, maxLength: 5 }),
);
const step = fc.oneof(name, fc.nat({ max: 99 }));
const path = fc
  .tuple(name, fc.array(step, { maxLength: 3 }))
  .map(([first, steps]): Path => [first, ...steps]);

const textValue = fc.string({ maxLength: 5 }).map((S): AttributeValue => ({ S }));
const numberValue = fc.integer().map((number): AttributeValue => ({ N: String(number) }));
const scalar = fc.oneof(textValue, numberValue);
const { value } = fc.letrec<{ value: AttributeValue }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    scalar,
    fc.boolean().map((BOOL): AttributeValue => ({ BOOL })),
    fc.constant<AttributeValue>({ NULL: true }),
    fc
      .uniqueArray(fc.integer(), { minLength: 1, maxLength: 3 })
      .map((numbers) => ({ NS: numbers.sort((a, b) => a - b).map(String) })),
    fc.array(tie('value'), { maxLength: 3 }).map((L) => ({ L })),
    fc.dictionary(name, tie('value'), { maxKeys: 3, noNullPrototype: false }).map((M) => ({ M })),
  ),
}));

const toValue = (value: AttributeValue) => ({ kind: 'value', value }) as const;
const pathOperand = path.map((path) => ({ kind: 'path', path }) as const);
const operand: fc.Arbitrary<Operand> = fc.oneof(
  pathOperand,
  pathOperand.map((operand): Operand => ({ kind: 'size', operand })),
);
const { condition } = fc.letrec<{ condition: Condition }>((tie) => ({
  condition: fc.oneof(
    { maxDepth: 4 },
    fc
      .tuple(operand, fc.constantFrom('=', '<>'), value)
      .map(([first, comparator, second]): Condition => {
        return { kind: 'compare', comparator, operands: [first, toValue(second)] };
      }),
    fc
      .tuple(scalar, fc.constantFrom('<', '>='), operand)
      .map(([first, comparator, second]): Condition => {
        return { kind: 'compare', comparator, operands: [toValue(first), second] };
      }),
    fc.tuple(operand, numberValue).map(([first, bound]): Condition => {
      return { kind: 'between', operands: [first, toValue(bound), toValue(bound)] };
    }),
    fc
      .tuple(operand, fc.array(value, { minLength: 1, maxLength: 3 }))
      .map(
        ([operand, options]): Condition => ({ kind: 'in', operand, options: options.map(toValue) }),
      ),
    fc.tuple(pathOperand, textValue).map(([first, start]): Condition => {
      return { kind: 'predicate', name: 'begins_with', operands: [first, toValue(start)] };
    }),
    tie('condition').map((condition): Condition => ({ kind: 'not', condition })),
    fc
      .tuple(
        fc.constantFrom('and', 'or'),
        fc.array(tie('condition'), { minLength: 2, maxLength: 3 }),
      )
      .map(([kind, conditions]): Condition => ({ kind, conditions })),
  ),
}));

const quoted = (text: string, quote: string) =>
  quote + text.replaceAll(quote, quote + quote) + quote;

/** Prints a path with double quotes, and every second step in brackets. */
function printPath([first, ...steps]: Path): string {
  const printStep = (step: string | number, index: number) => {
    if (typeof step === 'number') return `[${step}]`;
    return index % 2 === 0 ? `.${quoted(step, '"')}` : `[${quoted(step, "'")}]`;
  };
  return quoted(first, '"') + steps.map(printStep).join('');
}

function printValue(value: AttributeValue): string {
  if ('S' in value) return quoted(value.S, "'");
  if ('N' in value) return value.N;
  if ('BOOL' in value) return String(value.BOOL);
  if ('NS' in value) return `<<${value.NS.join(', ')}>>`;
  if ('L' in value) return `[${value.L.map(printValue).join(', ')}]`;
  if (!('M' in value)) return 'NULL';
  const members = Object.entries(value.M);
  return `{${members.map(([name, part]) => `${quoted(name, "'")}: ${printValue(part)}`).join()}}`;
}

/** @param parameters Gets the values if they are to be printed as `?`. */
function printCondition(condition: Condition, parameters: AttributeValue[] | null): string {
  const print = (part: Operand): string => {
    if (part.kind === 'path') return printPath(part.path);
    if (part.kind === 'size') return `SIZE(${print(part.operand)})`;
    parameters?.push(part.value);
    return parameters === null ? printValue(part.value) : '?';
  };
  switch (condition.kind) {
    case 'compare': {
      const [first, second] = condition.operands;
      return `${print(first)}${condition.comparator}${print(second)}`;
    }
    case 'between': {
      const [first, low, high] = condition.operands;
      return `${print(first)} between ${print(low)} AND ${print(high)}`;
    }
    case 'in':
      return `${print(condition.operand)} IN [${condition.options.map(print).join()}]`;
    case 'predicate':
      return `${condition.name}(${condition.operands.map(print).join()})`;
    case 'not':
      return `NOT (${printCondition(condition.condition, parameters)})`;
    default: {
      const parts = condition.conditions.map((part) => `(${printCondition(part, parameters)})`);
      return parts.join(` ${condition.kind} `);
    }
  }
}

testProp(
  'PartiQL: a printed condition parses back to the same syntax tree',
  [condition, fc.boolean()],
  (t, condition, hasParameters) => {
    const parameters: AttributeValue[] = [];
    const text = printCondition(condition, hasParameters ? parameters : null);
    const statement = readStatement(`SELECT * FROM users WHERE ${text}`, parameters);
    const found = 'where' in statement && statement.where;
    // Maps that were read have no prototype.
    t.deepEqual(JSON.parse(JSON.stringify(found)), JSON.parse(JSON.stringify(condition)));
  },
);

const fragments =
  `SELECT|INSERT|INTO|UPDATE|DELETE|FROM|WHERE|SET|REMOVE|VALUE|RETURNING|ALL|OLD|ORDER|BY|
AND|OR|NOT|IN|BETWEEN|IS|NULL|MISSING|size(|begins_with(|set_add(|list_append(|users|a|b.c|"d"|'x'|'|"|1|.5e3|
?|*|(|)|[|]|{|}|<<|>>|,|.|:|=|<>|<|-|+|--|/*|*/|;|\n`.split('|');
const garbage = fc.oneof(
  fc.string({ unit: 'binary', maxLength: 50 }),
  fc.array(fc.constantFrom(...fragments), { maxLength: 40 }).map((parts) => parts.join(' ')),
);
const beginning = fc.constantFrom('', 'SELECT * FROM users WHERE ', 'UPDATE users SET a = ');

/** Returns whether the string either parses or is rejected with a ValidationException. */
function isAnswered(text: string): boolean {
  try {
    readStatement(text, [{ S: 'x' }]);
    return true;
  } catch (error) {
    return error instanceof DynamoError && error.type === 'ValidationException';
  }
}

testProp(
  'PartiQL: random input either parses or fails with a ValidationException',
  [beginning, garbage],
  (t, start, rest) => t.true(isAnswered(start + rest)),
  { numRuns: 1000 },
);

testProp(
  'PartiQL: a repetitive statement of the maximum length is parsed or rejected within a second',
  [beginning, fc.constantFrom(...fragments, "'a", '"a', 'NOT ', '- ', '1 ', 'a=1 OR ', 'a[')],
  (t, start, part) => {
    const startMs = cpuTimeMs();
    t.true(isAnswered((start + part.repeat(8192)).slice(0, 8192)));
    t.true(cpuTimeMs() - startMs < 1000);
  },
);
