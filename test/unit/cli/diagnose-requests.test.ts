/** The severity of a Scan that is not continued, for different uses of its response. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { diagnoseObservation } from '../../../lib/testing/try/findings/diagnose-requests.ts';
import { SourceCode } from '../../../lib/testing/try/source-code.ts';
import type { Observation } from '../../../lib/testing/try/trial/observations.ts';

const page = 'const page = await db.scan(input);';
const cases: readonly (readonly [severity: string | undefined, ...lines: string[]])[] = [
  [undefined, page, 'return (page.Items ?? []).length !== 0;'],
  [undefined, page, 'return (page.Count ?? 0) >= 1;'],
  [undefined, page, 'return Boolean(page.Items?.length);'],
  [undefined, page, 'if (page.Items.length) throw new Error();'],
  [undefined, page, 'return len(page["Items"]) > 0'],
  [undefined, page, 'return { items: page.Items, cursor: page.LastEvaluatedKey };'],
  ['error', page, 'return page.Items.length > 10;'],
  ['error', page, 'if (page.Items.length > 10) throw new Error();'],
  ['error', page, 'if (page.Items.some(isLate)) throw new Error();'],
  ['error', page, 'if (!page.Items) return [];', 'return page.Items;'],
  ['error', 'return db.scan(input).then(({ Items }) => Items);'],
  ['note', page, 'log(page.Count);', 'return page;'],
  ['note', 'return db', '  .scan(input)', '  .promise();'],
  ['note', 'return await db.scan({ TableName });'],
  ['warning', 'const { data } = await entity.scan.go();', 'return data;'],
];

test('ringlet try rates an unpaginated Scan by how its result is used, and as an error if a test fails', (t) => {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-try-test-'));
  t.teardown(() => fs.rmSync(root, { recursive: true }));
  for (const [severity, ...lines] of cases) {
    const code = `async function list() {\n  ${lines.join('\n  ')}\n}\n`;
    fs.writeFileSync(path.join(root, 'app.js'), code);
    const place = `app.js:${2 + lines.findIndex((line) => line.includes('.scan'))}`;
    const chain = [place];
    const observation: Observation = {
      mistake: { kind: 'ignored-page', hasFilter: false },
      fault: 'smallPages',
      request: 'Scan things',
      origin: { place, chain, places: chain, test: '', file: '', isByTest: false, call: null },
      events: [],
    };
    const source = new SourceCode(root);
    t.is<string | undefined, string | undefined>(
      diagnoseObservation(observation, source, null)?.severity,
      severity,
      code,
    );
    t.is(diagnoseObservation(observation, source, 'AssertionError')?.severity, 'error', code);
  }
});
