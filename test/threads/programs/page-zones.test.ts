/** Zones, network partitions and node colors in the web UI, in a real browser. */
import test, { type ExecutionContext } from 'ava';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

const all = (selector: string) => `[...document.querySelectorAll('${selector}')]`;
const count = (selector: string) => `${all(selector)}.length`;

/** An expression for the IDs of the nodes that are drawn inside each matching shape. */
const nodesIn = (selector: string) => `${all(selector)}.map((shape) =>
  ${all('#ring .node')}.filter((node) => {
    const { e, f } = node.transform.baseVal[0].matrix;
    return shape.isPointInFill(new DOMPoint(e, f));
  }).map((node) => node.querySelector('.name').textContent).sort().join('')).join(' ')`;

async function open(t: ExecutionContext, options: ClusterOptions) {
  const cluster = await Cluster.open({ threads: 1, durability: 'memory', ...options });
  t.teardown(() => cluster.close());
  const server = await serve(cluster, { port: 0 });
  t.teardown(() => server.close());
  const page = await openPage(cluster, { server });
  t.teardown(() => page.close());
  const browser = await TestBrowser.open(command!);
  t.teardown(() => browser.close());
  await browser.goTo(page.url);
  await browser.until(`${count('.tile')} === ${cluster.nodeIds.length}`);
  return {
    cluster,
    browser,
    click: (selector: string) => browser.evaluate(`${all(selector)}[0].click()`),
    texts: (selector: string) =>
      browser.evaluate<string[]>(`${all(selector)}.map((one) => one.textContent.trim())`),
  };
}

testWithBrowser('web UI: a user isolates, heals, extends, blocks and kills a zone', async (t) => {
  const { cluster, browser, click, texts } = await open(t, {
    nodes: 9,
    zones: 3,
    zoneLatencyMs: 40,
  });
  t.deepEqual(await texts('#panels [aria-current=true]'), ['Nodes']);
  t.deepEqual(await texts('#ring .zone'), ['zone-1', 'zone-2', 'zone-3']);
  t.is(await browser.evaluate(nodesIn('#ring .zone path')), 'adg beh cfi');
  t.deepEqual(await texts('[aria-label=zone-2] .swatch'), ['b', 'e', 'h']);
  await browser.until(
    `${all('.zone-link')}.filter((one) => one.textContent === '40 ms').length === 3`,
  );

  await browser.evaluate(`document.querySelector('header summary').focus()`);
  for (const key of ['Tab', 'ArrowRight', 'Enter'] as const) await browser.press(key);
  t.deepEqual(await texts('#actions h2'), ['zone-2 (b, e, h)']);
  await click('[data-action=isolate]');
  await browser.until(`${nodesIn('.minority')} === 'beh'`);
  t.is(await browser.evaluate(count('.boundary')), 1);
  t.is(await browser.evaluate(count('.zone-link')), 1);
  await browser.until(`${count('.link.broken')} === 0`);
  t.deepEqual(await texts('[data-zone=zone-2]'), ['zone-2 isolated']);
  t.regex((await texts('#summary'))[0]!, /\(isolated: zone-2\) · 3 zones, 40 ms apart/);

  await cluster.network.heal();
  await browser.until(`${count('.boundary')} === 0 && ${count('#journal p')} >= 2`);
  t.deepEqual(await texts('#journal p'), [
    'Network healed',
    'Network partition: zone-2 | zone-1, zone-3',
  ]);
  t.is(await browser.evaluate(count('#journal li')), 2);

  await click('[data-action=join]');
  await browser.until(`${nodesIn('#ring .zone path')} === 'adg behj cfi'`);
  await click('#several');
  await click('[data-zone=zone-3]');
  await click('[data-action=block]');
  await browser.until(
    `${all('#journal p')}.some((one) => one.textContent === 'Links blocked: zone-2 ↔ zone-3')`,
  );
  t.is((await cluster.network.faults()).length, 2 * 4 * 3);
  await browser.until(`${count('.zone-link.down')} === 1 && ${count('.link.broken')} === 0`);

  await click('[data-zone=zone-2]');
  await click('[data-action=kill]');
  await browser.until(`${all('[data-zone=zone-3]')}[0].textContent === 'zone-3 down'`);
  t.deepEqual(
    cluster.nodeIds.filter((id) => !cluster.node(id).isUp),
    ['c', 'f', 'i'],
  );

  await browser.resize({ width: 360, height: 800 });
  t.true(await browser.evaluate('document.documentElement.scrollWidth <= innerWidth'));

  // Two zones still have a quorum for every item.
  await click('[href="#keys"]');
  await browser.until(
    `${count('#panel-keys select')} > 0 && !${all('#panel-keys')}[0].innerText.includes('single replica')`,
  );
});

testWithBrowser(
  'web UI: a client whose node is down has errors, but no throughput or latency',
  async (t) => {
    const { cluster, browser, click, texts } = await open(t, { nodes: 3, location: 'b' });
    t.deepEqual(await texts('.tile .client-tag'), ['', 'client', '']);
    t.deepEqual(await texts('#ring .client-mark'), ['client']);
    await click('#load');
    await browser.until(
      `${all('figure b')}.slice(0, 3).every((one) => parseFloat(one.textContent) > 0)`,
    );
    await browser.until(
      `${all('.tile .rate')}.every((one) => /^[1-9].* msg.s$/.test(one.textContent))`,
    );

    await cluster.node('b').kill();
    await browser.until(`${count('figure.alarm')} === 1 &&
    ${all('figure b')}.slice(0, 3).map((one) => one.textContent).join(' ') === '0 – –'`);
    t.deepEqual(await texts('#client-location'), [
      'The client is at node b, which is not running.',
    ]);
  },
);

testWithBrowser('web UI: named zones show their latencies and the client', async (t) => {
  const far = 'asia-pacific-southeast-2a';
  const { cluster, browser, click, texts } = await open(t, {
    nodes: 3,
    partitions: 8,
    zones: ['us', 'eu', far],
    zoneLatencyMs: { 'us:eu': 5, [`eu:${far}`]: 20, '*': 30 },
    location: 'eu',
  });
  t.regex((await texts('#summary'))[0]!, /3 zones, 5 to 30 ms apart · client in eu/);
  t.deepEqual(await texts('#ring .zone'), ['us', 'eu', 'asia-pa…heast-2a']);
  t.deepEqual(await texts('.zone-button'), ['us', 'eu client', far]);
  t.deepEqual(await texts('#ring .client-mark'), ['client']);
  t.deepEqual(await texts('#zone-latencies:not([hidden]) tr:last-child td'), [
    '30 ms',
    '20 ms',
    '–',
  ]);
  await browser.until(
    `${all('.zone-link')}.map((one) => one.textContent).join() === '5 ms,30 ms,20 ms'`,
  );

  await click('#zone-latencies summary');
  await browser.resize({ width: 360, height: 800 });
  t.true(await browser.evaluate('document.documentElement.scrollWidth <= innerWidth'));

  await click('[data-zone=eu]');
  await click('[data-action=join]');
  await browser.until(`${nodesIn('#ring .zone path')} === 'a bd c'`);
  await cluster.network.partition([['a']]);
  await browser.until(
    `${all('#client-location')}[0].textContent.includes('in eu and cannot reach us.')`,
  );
});

for (const zones of [3, undefined]) {
  testWithBrowser(
    `web UI: a network partition is drawn as a boundary in a cluster with ${zones ?? 'no'} zones`,
    async (t) => {
      const { cluster, browser } = await open(t, { nodes: 9, zones });
      for (const [groups, shaded] of [
        [['aei'], 'aei'],
        [['ac', 'bh'], 'ac bh'],
      ] as const) {
        await cluster.network.partition(groups.map((ids) => [...ids]));
        await browser.until(
          `${nodesIn('.minority')} === '${shaded}' && ${count('.link.broken')} === 0`,
        );
        t.is(await browser.evaluate(count('.boundary')), groups.length);
      }
    },
  );
}

testWithBrowser('web UI: the colors of 12 nodes are perceptibly different', async (t) => {
  const { browser } = await open(t, { nodes: 12 });
  const colors = await browser.evaluate<string[]>(`${all('.tile .swatch')}.map((swatch) => {
    swatch.style.color = 'color-mix(in oklab, var(--fill), var(--fill))';
    return getComputedStyle(swatch).color;
  })`);
  const points = colors.map((color) => color.slice('oklab('.length, -1).split(' ').map(Number));
  for (const [index, one] of points.entries()) {
    for (const other of points.slice(index + 1)) {
      // A distance of 0.02 in Oklab is just noticeable.
      const distance = Math.hypot(...one.map((value, axis) => value - other[axis]!));
      t.true(distance > 0.1, `${one} and ${other} are ${distance} apart`);
    }
  }
});
