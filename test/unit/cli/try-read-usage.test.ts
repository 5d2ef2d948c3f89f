/** Tests how `ringlet try` follows the result of a read to a write. */
import fs from 'node:fs';
import path from 'node:path';
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import '../../helpers/runner/same-cases.ts';
import { traceRead } from '../../../lib/testing/try/findings/read-usage.ts';
import { SourceCode } from '../../../lib/testing/try/source-code.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Each case is the body of a function, in which `|` separates the lines. */
const reaching = [
  'const { Item } = await load();|await save({ Item });',
  'const { Item: old } = await load();|await save({|  Item: { ...old, a: 1 },|});',
  'const {|  Item,|} = await db|  .load();|const next = f(Item);|return save(next);',
  'const old = await load();|list.push(old.a);|await save(list);',
  'const old = await load();|params.Item = old;|await save(params);',
  'const old = await load();|for (const one of old) {|  await save(one);|}',
  'const old = await load();|if (await save(old)) return;',
  'const old = await load();|if (old) await save(isNew ? old : {});',
  'const old = await load();|await retry(async () => {|  await save(old);|});',
  'const old = await load();|const next = () => {|  return old.n + 1;|};|await save(next());',
  'let old;|try {|  old = await load();|} catch {}|await save(old);',
  'await entity.load();|await entity.save();',
  'await load().then((old) => {|  return save(old);|});',
  "old = load()['Item']|if old:|  save(Item=old)",
  "old, version = load()|save(Item={**old, 'a': 1})",
];
const checking = [
  'const { Item } = await load();|if (!Item) {|  throw new Error();|}|await save({ Item: next });',
  'const old = await load();|const exists = !!old;|if (exists) await save(input.old);',
  'const old = await load();|console.log(old);|await save({ id: old.id });|notify(old);',
  'if (!(await load()).Item) return;|await save(next);',
  "old = load(|  Key=key,|)|if 'Item' not in old:|  raise KeyError(old)|save(Item={'a': 'old'})",
];

for (const code of [...reaching, ...checking]) {
  const isReaching = reaching.includes(code);
  test(`the read ${isReaching ? 'reaches' : 'does not reach'} the write in: ${code}`, (t) => {
    const root = temporaryFolder(t);
    const header = code.includes(';') ? 'async function change() {' : 'def change():';
    const lines = [header, ...code.split('|')];
    fs.writeFileSync(path.join(root, 'app'), lines.join('\n  '));
    const at = (call: string) =>
      new SourceCode(root).at(`app:${lines.findIndex((line) => line.includes(call)) + 1}`)!;
    t.is(traceRead([at('load(')], at('save('), (name) => name === 'id').mayReachWrite, isReaching);
  });
}

const unit = fc.constantFrom(...'a.(){}[]:\'" \n', 'if ', ' = ', 'const ', '=>');

testProp(
  'any text can be traced',
  [fc.string({ unit, size: 'medium' }), fc.nat(4)],
  (t, body, bodyLine) => {
    const line = { text: '', statement: '', excerpt: [], functionName: '', functionId: '', body };
    t.notThrows(() => traceRead([{ ...line, bodyLine: 0 }], { ...line, bodyLine }, () => false));
  },
);
