/** The item editor changes only the whitespace of JSON. */
import test from 'ava';
import { compactJson, indentJson } from '../../../lib/local-cluster/web-ui/items/json-layout.ts';

test('indented JSON has the layout of JSON.stringify', (t) => {
  const value = { a: [1, -2.5e-30, [], {}, [null]], 'b: "[': { c: '\\', d: ', }' } };
  t.is(indentJson(JSON.stringify(value)), JSON.stringify(value, null, 2));
});

test('numbers and strings keep their spelling, and properties their order', (t) => {
  const json = '{"2":1.50,"1":[12345678901234567890,1E+3,"\\u00e9  "]}';
  t.is(compactJson(indentJson(json)), json);
});
