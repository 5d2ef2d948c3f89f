/** Tests the parsing of PartiQL statements, and the error messages for invalid ones. */
import test from 'ava';
import { readStatement, type Statement } from '../../../lib/emulators/dynamo/partiql/statement.ts';

const read = (text: string, ...parameters: Parameters<typeof readStatement>[1]) =>
  readStatement(text, parameters);
const valueIn = (literal: string) => {
  const statement = read(`INSERT INTO users VALUE {'a': ${literal}}`);
  return (statement as Extract<Statement, { kind: 'INSERT' }>).item.a;
};

test('PartiQL: literals are parsed into attribute values', (t) => {
  const literals: [string, object][] = [
    ["'it''s -- no /* comment */ ?'", { S: "it's -- no /* comment */ ?" }],
    ['.5e1', { N: '5' }],
    ['- + -2.50', { N: '2.5' }],
    ['TRUE', { BOOL: true }],
    ['null', { NULL: true }],
    ["[1, 'a', []]", { L: [{ N: '1' }, { S: 'a' }, { L: [] }] }],
    ['<<1, 2.0>>', { NS: ['1', '2'] }],
    ["<<'a'>>", { SS: ['a'] }],
  ];
  for (const [literal, value] of literals) t.deepEqual(valueIn(literal), value as never, literal);
  t.is(JSON.stringify(valueIn("{'__proto__': 1}")), '{"M":{"__proto__":{"N":"1"}}}');
});

test('PartiQL: statements are parsed into conditions and update actions', (t) => {
  const select = read(
    'select "a b".c[1], d from users -- a comment\n where not (a = ? or b in (1, ?)) order by d desc;',
    { N: '5' },
    { S: 'x' },
  );
  const path = (...steps: [string]) => ({ kind: 'path', path: steps });
  const value = (value: object) => ({ kind: 'value', value });
  t.deepEqual(select, {
    kind: 'SELECT',
    table: 'users',
    index: null,
    paths: [['a b', 'c', 1], ['d']],
    where: {
      kind: 'not',
      condition: {
        kind: 'or',
        conditions: [
          { kind: 'compare', comparator: '=', operands: [path('a'), value({ N: '5' })] },
          { kind: 'in', operand: path('b'), options: [value({ N: '1' }), value({ S: 'x' })] },
        ],
      },
    },
    order: [{ path: ['d'], isDescending: true }],
  } as never);
  const update = read(`UPDATE "my-users" SET a = a + 1 - b, c = SET_ADD(c, <<'x'>>)
    REMOVE d[0] SET e = if_not_exists(e, []) RETURNING MODIFIED OLD *`);
  const sum = { kind: '+', operands: [path('a'), value({ N: '1' })] };
  t.deepEqual(update, {
    kind: 'UPDATE',
    table: 'my-users',
    index: null,
    where: null,
    returned: 'UPDATED_OLD',
    actions: [
      { kind: 'SET', path: ['a'], value: { kind: '-', operands: [sum, path('b')] } },
      { kind: 'ADD', path: ['c'], value: value({ SS: ['x'] }) },
      { kind: 'REMOVE', path: ['d', 0] },
      {
        kind: 'SET',
        path: ['e'],
        value: { kind: 'if_not_exists', path: ['e'], otherwise: value({ L: [] }) },
      },
    ],
  } as never);
});

test("PartiQL: syntax errors are rejected with DynamoDB's messages", (t) => {
  const mistakes: [string, string][] = [
    ['SELEC * FROM users', 'Expected data manipulation'],
    ['UPDATE my-users SET a = 1', 'Expected data manipulation'],
    ['UPDATE users WHERE a = 1', 'Expected data manipulation'],
    [';', 'Unexpected term'],
    ["SELECT * WHERE a = 'a'", 'Expected FROM after SELECT list'],
    ['SELECT * FROM', 'Unexpected term'],
    ['SELECT * FROM WHERE a = 1', 'Unexpected keyword'],
    ['SELECT * FROM users WHERE', 'Unexpected term'],
    ['SELECT * FROM users WHERE value = 1', 'Unexpected keyword'],
    ['SELECT * FROM users WHERE = 1', 'Unexpected operator'],
    ['SELECT * FROM users WHERE a =', 'Missing right-hand side expression of infix operator'],
    ['SELECT * FROM users WHERE a = 1 AND', 'Missing right-hand side expression of infix operator'],
    ['SELECT * FROM users WHERE a = 1 AND;', 'Unexpected term'],
    ['SELECT * FROM users WHERE a BETWEEN 1', 'Expected AND keyword'],
    ['SELECT * FROM users WHERE a BETWEEN 1 AND', 'Expected expression after AND'],
    ['SELECT * FROM users WHERE a IS FOO', 'Expected type name'],
    ['SELECT * FROM users WHERE a.select = 1', 'Invalid path dot component'],
    ['SELECT * FROM users WHERE a = 1 b', 'Unexpected token after expression'],
    ['SELECT * FROM users WHERE (a = 1', 'Expected RIGHT_PAREN'],
    ['SELECT * FROM users WHERE a = <<1', 'Expected RIGHT_DOUBLE_ANGLE_BRACKET'],
    ['DELETE FROM WHERE a = 1', 'Expected identifier for simple path'],
    ['UPDATE users SET value = 1', 'Expected identifier for simple path'],
    ['INSERT INTO users', 'Unexpected term'],
    ['SELECT * FROM users WHERE a = 1 # note', ''],
    ["SELECT * FROM users WHERE a = 'open", ''],
    ['SELECT * FROM users WHERE a = 1 /* open', ''],
  ];
  for (const [text, reason] of mistakes) {
    const message = `Statement wasn't well formed, can't be processed: ${reason}`;
    t.throws(() => read(text), { name: 'ValidationException', message }, text);
  }
});

test("PartiQL: semantic errors and unsupported features are rejected with DynamoDB's messages", (t) => {
  const where = (condition: string) => `SELECT * FROM users WHERE ${condition}`;
  const mistakes: [string, string][] = [
    [where('a = ?'), "Number of parameters in request and statement don't match."],
    ['SELECT a, b.a FROM users', 'Duplicate identifiers in select clause: a'],
    ['SELECT count(a) FROM users', 'Unexpected path component at 1:8:5'],
    ['SELECT * FROM users u', 'Aliasing is not supported'],
    ['SELECT * FROM ""', 'Path component cannot be an empty string'],
    [
      'SELECT * FROM ab',
      "Table name should be within the length [3, 255] and only contain 'a-z', 'A-Z', '0-9', '-', '_', '.'.",
    ],
    [where('\n foo(a)'), 'Unrecognized function: foo at 2:2:3'],
    [where('a + 1 = 2'), 'Unsupported operator in Condition Expression. Operator: +'],
    [where('a = -b'), 'Unsupported operator in Condition Expression. Operator: -'],
    [
      where('a < TRUE'),
      'Incorrect operand type for operator or function; operator or function: <, operand type: BOOL',
    ],
    [
      where(`a IN (${Array(101).fill(1)})`),
      'The IN operator is provided with too many operands; number of operands: 101',
    ],
    [
      where(Array(200).fill('a = 1').join(' OR ')),
      'The expression contains too many operators; operator count: 301',
    ],
    [where('a = <<>>'), 'Empty bags are not supported'],
    [
      where("a = <<1, 'a'>>"),
      'Unsupported data type in Bag. DynamoDB only supports either numbers or strings in bags',
    ],
    [where("a = {'b': 1, 'b': 2}"), 'Duplicate keys in tuple. Key: b under root at 1:31:1'],
    [
      where(`a = ${'['.repeat(33)}${']'.repeat(33)}`),
      'Nesting Levels have exceeded supported limits: Attributes in the item have nested levels beyond supported limit',
    ],
    [where(`${'('.repeat(4000)}a`), 'Nesting Levels have exceeded supported limits'],
    [
      'UPDATE users SET a = 1, a.b = 2',
      'Two document paths overlap with each other; must remove or rewrite one of these paths; path one: [a], path two: [a, b]',
    ],
    ['UPDATE users SET a = b * 2', 'Unsupported operator in Update Expression. Operator: *'],
    ['UPDATE users SET a = set_add(a)', 'SET_ADD must have exactly two arguments at 1:22:7'],
    [
      'UPDATE users SET a = set_add(b, <<1>>)',
      'The first argument to SET_ADD must equal the assignment value at 1:22:7',
    ],
    [
      'DELETE FROM users RETURNING ALL NEW *',
      'Invalid returning clause: RETURNING ALL NEW *. Only RETURNING ALL OLD * is allowed in DELETE statements.',
    ],
    [
      "INSERT INTO users {'a': 1}",
      'Unsupported operation: Inserting multiple items in a single statement is not supported, use "INSERT INTO tableName VALUE item" instead',
    ],
  ];
  for (const [text, message] of mistakes) {
    t.throws(() => read(text), { name: 'ValidationException', message }, text);
  }
});
