/** With `checkConditions`, the compiler's error for a wrong value names the expected type. */

import path from 'node:path';
import test from 'ava';
import ts from 'typescript';

const source = `
import type { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
declare const map: ClusterMap<{ email: string; at: Date }>;
const users = map.withIndexes({ email: 'email', feed: ['email', 'at'] }, { checkConditions: true });
users.first({ index: 'email', equals: 1 });
users.keys({ index: 'feed', anyOf: ['a'], gte: '2026' });
`;

test('a wrong value in a checked query is reported with the type of its field', (t) => {
  const file = path.join(import.meta.dirname, 'queries.ts');
  const options = { strict: true, module: ts.ModuleKind.NodeNext, lib: ['lib.es2024.d.ts'] };
  const host = ts.createCompilerHost(options);
  host.readFile = (name) => (path.resolve(name) === file ? source : ts.sys.readFile(name));
  const program = ts.createProgram([file], { ...options, allowImportingTsExtensions: true }, host);
  const errors = program
    .getSemanticDiagnostics(program.getSourceFile(file))
    .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'));
  t.is(errors.length, 2);
  t.regex(errors[0]!, /^Type 'number' is not assignable to type 'string \|/);
  t.regex(errors[1]!, /Type 'string' is not assignable to type 'Date \|/);
});
