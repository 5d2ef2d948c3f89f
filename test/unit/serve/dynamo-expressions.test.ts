/** Tests the evaluation of DynamoDB expressions, and the error messages for invalid ones. */
import test from 'ava';
import { applyUpdate } from '../../../lib/emulators/dynamo/expressions/apply-update.ts';
import { readCondition } from '../../../lib/emulators/dynamo/expressions/condition.ts';
import { matchesCondition } from '../../../lib/emulators/dynamo/expressions/evaluate.ts';
import { readProjection } from '../../../lib/emulators/dynamo/expressions/expression-reader.ts';
import {
  readKeyParts,
  toKeyCondition,
} from '../../../lib/emulators/dynamo/expressions/key-condition.ts';
import { project } from '../../../lib/emulators/dynamo/expressions/paths.ts';
import { Placeholders } from '../../../lib/emulators/dynamo/expressions/placeholders.ts';
import { readUpdate } from '../../../lib/emulators/dynamo/expressions/update.ts';
import type { Item } from '../../../lib/emulators/dynamo/values/attribute-value.ts';

const names = { '#n': 'name', '#s': 'size' };
const values = {
  ':a': { S: 'a' },
  ':b': { S: 'b' },
  ':one': { N: '1' },
  ':two': { N: '2' },
  ':three': { N: '3' },
  ':true': { BOOL: true },
  ':list': { L: [{ S: 'x' }] },
  ':set': { SS: ['a', 'b'] },
  ':S': { S: 'S' },
};

const createPlaceholders = () =>
  new Placeholders(
    { ExpressionAttributeNames: names, ExpressionAttributeValues: values },
    { ConditionExpression: '' },
  );
const condition = (text: string) =>
  readCondition('ConditionExpression', text, createPlaceholders());

const itemParts = [{ S: 'a' }, { M: { weight: { N: '3' } } }, { S: 'c' }];
const item: Item = {
  name: { S: 'abc' },
  amount: { N: '2' },
  letters: { SS: ['a', 'c'] },
  parts: { L: itemParts },
  nested: { M: { flag: { BOOL: true }, name: { S: 'b' } } },
};

test('DynamoDB: condition expressions evaluate comparisons, functions and boolean operators', (t) => {
  const met = [
    '#n <> :a AND begins_with(#n, :a)',
    'contains(#n, :b) and contains(letters, :a) AND contains(parts, :a)',
    'NOT contains(letters, :b)',
    'size(letters) = :two AND size(#n) = :three AND size(parts) > :two',
    'parts[1].weight = :three AND nested.#n = :b',
    'parts[1].weight BETWEEN :one AND :three AND attribute_exists(nested.flag)',
    'absent <> :a AND attribute_not_exists(absent) AND NOT absent = :a',
    '#n IN (:a, :b) OR nested.flag = :true',
    'attribute_type(#n, :S)',
    '(#n = :a OR nested.#n = :b) AND (:three > parts[5] OR :two < :three)',
    'absent = :a AND absent = :a OR nested.#n = :b',
  ];
  const unmet = [
    'absent < :one',
    '#n > :one',
    'absent = :a AND (absent = :a OR nested.#n = :b)',
    'NOT (nested.flag = :true)',
    'parts[0].weight = :three',
    'attribute_exists(toString)',
  ];
  for (const text of met) t.true(matchesCondition(condition(text), item), text);
  for (const text of unmet) t.false(matchesCondition(condition(text), item), text);
});

test('DynamoDB: invalid condition expressions are rejected with the same messages as on AWS', (t) => {
  const syntaxError = (token: string, near: string) =>
    `Syntax error; token: "${token}", near: "${near}"`;
  const mistakes = [
    ['', 'The expression can not be empty;'],
    ['a = ', syntaxError('<EOF>', '= ')],
    ['a == :a', syntaxError('=', '== :a')],
    ['a', syntaxError('<EOF>', 'a')],
    ['a = :a b', syntaxError('b', ':a b')],
    ['a ! :a', syntaxError('!', 'a ! :a')],
    ['AND = :a', syntaxError('AND', 'AND =')],
    ['((a = :a))', 'The expression has redundant parentheses;'],
    ['_a = :a', syntaxError('_', '_a')],
    [
      `a IN (${Array(101).fill(':a')})`,
      'The IN operator is provided with too many operands; number of operands: 101',
    ],
    ['foo(a)', 'Invalid function name; function: foo'],
    ['size(a)', 'The function is not allowed to be used this way in an expression; function: size'],
    [
      'contains(a, :a) = :b',
      'The function is not allowed to be used this way in an expression; function: contains',
    ],
    [
      'begins_with(a, :a) < :b',
      'The function is not allowed to be used this way in an expression; function: begins_with',
    ],
    [
      'if_not_exists(a, :a) = :a',
      'The function is not allowed in a condition expression; function: if_not_exists',
    ],
    [
      `a${'.b'.repeat(32)} = :a`,
      'The document path has too many nesting levels; nesting levels: 33',
    ],
    [
      'size(size(a)) > :one',
      'Incorrect operand type for operator or function; operator or function: size, operand type: N',
    ],
    [
      'begins_with(size(a), :a)',
      'Incorrect operand type for operator or function; operator or function: begins_with, operand type: N',
    ],
    ['data = :c', 'Attribute name is a reserved keyword; reserved keyword: data'],
    [
      '#x = :a',
      'An expression attribute name used in the document path is not defined; attribute name: #x',
    ],
    [
      'a < :true',
      'Incorrect operand type for operator or function; operator or function: <, operand type: BOOL',
    ],
    [
      'begins_with(a)',
      'Incorrect number of operands for operator or function; operator or function: begins_with, number of operands: 1',
    ],
    [
      'a.b = a.b',
      'The first operand must be distinct from the remaining operands for this operator or function; operator: =, first operand: [a, b]',
    ],
    [
      'a BETWEEN :two AND :one',
      'The BETWEEN operator requires upper bound to be greater than or equal to lower bound; lower bound operand: AttributeValue: {N:2}, upper bound operand: AttributeValue: {N:1}',
    ],
  ] as const;
  for (const [text, problem] of mistakes) {
    const message = `Invalid ConditionExpression: ${problem}`;
    t.throws(() => condition(text), { name: 'ValidationException', message }, text);
  }
});

test('DynamoDB: expressions that are too long or too deeply nested are rejected', (t) => {
  const deep = `${'('.repeat(2000)}a = :a${')'.repeat(2000)}`;
  t.throws(() => condition(deep), { message: /redundant parentheses/ });
  t.throws(() => condition(`${'NOT '.repeat(1000)}a = :a`), { message: /too many operators/ });
  t.throws(() => condition(`a = :a${' '.repeat(5000)}`), { message: /expression size: 5006/ });
});

const update = (text: string, old: Item = item) =>
  applyUpdate(old, readUpdate(text, createPlaceholders()));

test('DynamoDB: update expressions apply SET, REMOVE, ADD and DELETE to a copy of the item', (t) => {
  const before = structuredClone(item);
  const changes = [
    ['SET a = #n, #n = :a', { a: { S: 'abc' }, name: { S: 'a' } }],
    ['SET amount = amount + :one REMOVE #n', { amount: { N: '3' }, name: undefined }],
    ['SET amount = :one - amount', { amount: { N: '-1' } }],
    ['SET a = if_not_exists(a, :one) + :two', { a: { N: '3' } }],
    [
      'ADD amount :two, a :one, letters :set',
      {
        amount: { N: '4' },
        a: { N: '1' },
        letters: { SS: ['a', 'b', 'c'] },
      },
    ],
    ['DELETE letters :set', { letters: { SS: ['c'] } }],
    ['SET a = list_append(:list, parts)', { a: { L: [{ S: 'x' }, ...itemParts] } }],
    [
      'SET nested.a = :a REMOVE nested.flag',
      { nested: { M: { name: { S: 'b' }, a: { S: 'a' } } } },
    ],
    [
      'REMOVE parts[0], parts[1].weight SET parts[9] = :b, parts[7] = :a',
      {
        parts: { L: [{ M: {} }, { S: 'c' }, { S: 'a' }, { S: 'b' }] },
      },
    ],
  ] as const;
  for (const [text, expected] of changes) {
    const after = { ...item, ...expected };
    t.is(JSON.stringify(sorted(update(text))), JSON.stringify(sorted(after)), text);
  }
  t.deepEqual(item, before);
  const without = update('DELETE letters :set', { letters: { SS: ['b'] } });
  t.is(without.letters, undefined);
});

/** Sorts attributes by name, because their order is not significant. */
function sorted(content: unknown): unknown {
  if (Array.isArray(content)) return content.map(sorted);
  if (typeof content !== 'object' || content === null) return content;
  const entries = Object.entries(content).sort(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(entries.map(([name, value]) => [name, sorted(value)]));
}

test('DynamoDB: invalid update expressions are rejected with the same messages as on AWS', (t) => {
  const mistakes = [
    ['SET a = :a SET b = :b', /"SET" section can only be used once/],
    ['SET a = :a, a.b = :b', /overlap with each other; .* path one: \[a\], path two: \[a, b\]/],
    ['SET a.b = :a, a[0] = :b', /conflict with each other/],
    ['ADD a :a', /operator: ADD, operand type: STRING/],
    ['SET a = :a + :one', /operator or function: \+, operand type: S/],
    ['SET a = foo(:a)', /Invalid function name; function: foo/],
    ['SET a = contains(a, :a)', /not allowed in an update expression; function: contains/],
    ['SET a = size(a)', /not allowed in an update expression; function: size/],
    [`REMOVE a${'[0]'.repeat(32)}`, /too many nesting levels; nesting levels: 33/],
    ['SET a = absent', /refers to an attribute that does not exist in the item/],
    ['SET absent.a = :a', /document path provided in the update expression is invalid/],
    ['SET #n[0] = :a', /document path provided in the update expression is invalid/],
    ['ADD #n :one', /An operand in the update expression has an incorrect data type/],
    ['SET a = :a,', /Syntax error; token: "<EOF>"/],
  ] as const;
  for (const [text, message] of mistakes) {
    t.throws(() => update(text), { name: 'ValidationException', message }, text);
  }
});

test('DynamoDB: a document path is limited to 32 levels', (t) => {
  const path = `a${'.b'.repeat(31)}`;
  t.is(readProjection(path, createPlaceholders())[0]!.length, 32);
  t.throws(() => readProjection(`${path}.b`, createPlaceholders()), {
    message:
      'Invalid ProjectionExpression: The document path has too many nesting levels; nesting levels: 33',
  });
});

test('DynamoDB: a projection expression selects nested paths and skips missing ones', (t) => {
  const text = 'parts[2], parts[1].weight, nested.#n, absent, #n.a';
  t.is(
    JSON.stringify(project(item, readProjection(text, createPlaceholders()))),
    '{"parts":{"L":[{"M":{"weight":{"N":"3"}}},{"S":"c"}]},"nested":{"M":{"name":{"S":"b"}}}}',
  );
});

test('DynamoDB: key conditions are parsed and validated against the key schema', (t) => {
  const keys = { partition: { name: 'id', type: 'S' }, sort: { name: 'at2', type: 'N' } } as const;
  const read = (text: string) =>
    toKeyCondition(
      readKeyParts(readCondition('KeyConditionExpression', text, createPlaceholders())),
      keys,
    );
  t.like(read('(at2 < :two) AND (id = :a)'), {
    partition: [{ S: 'a' }],
    sort: [{ operator: '<', values: [{ N: '2' }] }],
  });
  t.is(read(':two < at2 AND id = :a').sort[0]?.operator, '>');
  t.deepEqual(read('id = :a').sort, []);
  const mistakes = [
    ['at2 = :one', /Query condition missed key schema element: id/],
    ['id > :a', /Query key condition not supported/],
    ['id = :one', /Condition parameter type does not match schema type/],
    ['id = :a AND colour = :b', /Query condition missed key schema element: at2/],
    ['id = :a OR id = :b', /Invalid operator used in KeyConditionExpression: OR/],
    ['id = :a AND id = :b', /must only contain one condition per key/],
  ] as const;
  for (const [text, message] of mistakes) t.throws(() => read(text), { message }, text);
});

test('DynamoDB: key conditions on multi-attribute keys are parsed and validated', (t) => {
  const attributes = ['shop', 'town', 'shelf', 'lane', 'slot'].map(
    (name) => ({ name, type: 'S' }) as const,
  );
  const [shop, town, shelf, ...sorts] = attributes;
  const keys = {
    partition: shop!,
    sort: shelf!,
    further: { partition: [town!], sort: sorts },
  };
  const values = { ':a': { S: 'a' }, ':one': { N: '1' } };
  const read = (text: string) => {
    const placeholders = new Placeholders(
      { ExpressionAttributeValues: values },
      { KeyConditionExpression: text },
    );
    const read = readCondition('KeyConditionExpression', text, placeholders);
    return toKeyCondition(readKeyParts(read), keys);
  };
  const partition = 'town = :a AND shop = :a';
  t.deepEqual(read(partition).partition, [{ S: 'a' }, { S: 'a' }]);
  const found = read(`slot > :a AND ${partition} AND lane = :a AND shelf = :a`);
  t.deepEqual(
    found.sort.map(({ name, operator }) => `${name} ${operator}`),
    ['shelf =', 'lane =', 'slot >'],
  );
  const mistakes = [
    [
      'shop = :a',
      /^HASH key attributes town must have equality conditions specified in the query$/,
    ],
    ['shop > :a AND lane = :a', /^HASH key attributes shop, town must have/],
    [
      `${partition} AND slot = :a`,
      /^RANGE key attributes shelf, lane must have .+ because a condition is present on key attribute slot$/,
    ],
    [`${partition} AND shelf < :a AND lane = :a`, /^RANGE key attributes shelf must have/],
    [`${partition} AND shelf = :one`, /Condition parameter type does not match schema type/],
    [`${partition} AND shelf = :a AND colour = :a`, /missed key schema element: lane$/],
  ] as const;
  for (const [text, message] of mistakes) t.throws(() => read(text), { message }, text);
});

test('DynamoDB: malformed or unused expression attribute names and values are rejected', (t) => {
  const create = (given: object, text: string | undefined) =>
    new Placeholders(given, { ConditionExpression: text });
  const mistakes = [
    [{ ExpressionAttributeNames: { '#a': 'a' } }, undefined, /only be specified when using/],
    [{ ExpressionAttributeValues: {} }, 'a', /ExpressionAttributeValues must not be empty/],
    [{ ExpressionAttributeNames: { a: 'a' } }, 'a', /invalid key: Syntax error; key: "a"/],
    [{ ExpressionAttributeValues: { ':a': { N: 'x' } } }, 'a', /numeric value: x for key :a/],
    [{ ExpressionAttributeNames: { '#a': '' } }, 'a', /Empty attribute name for key #a/],
    [
      { ExpressionAttributeNames: { '#a': 'é'.repeat(32_768) } },
      'a',
      /less than 65536 bytes for key #a/,
    ],
  ] as const;
  for (const [given, text, message] of mistakes) t.throws(() => create(given, text), { message });
  const unused = create({ ExpressionAttributeNames: { '#a': 'a', '#b': 'b' } }, 'a');
  unused.nameOf('#a');
  t.throws(() => unused.checkUnused(), {
    message: 'Value provided in ExpressionAttributeNames unused in expressions: keys: {#b}',
  });
});
