/** Generates the initial rows, which are the same on every side and meet the consistency conditions. */
import { Prng } from '../../lib/core/base/prng.ts';
import { LINE_NOTES_LENGTH } from './store.ts';
import {
  type Contents,
  DISTRICTS_PER_WAREHOUSE,
  districtsOf,
  emptyContents,
  type Size,
  warehouseOf,
} from './tables.ts';

const FIRST_PAYMENT = 1000;
const DELIVERED_FRACTION = 0.7;

/** Three customers of a district share each last name. */
export function lastNameOf(customerId: number): string {
  return `Family ${Math.floor(customerId / 3)}`;
}

export function populate(size: Size): Contents {
  const random = new Prng(1);
  const contents = emptyContents();
  const received = size.customers * FIRST_PAYMENT;
  const drawSite = () => ({ address: drawText(random, 64), tax: random.int(2001) });
  for (let itemId = 0; itemId < size.items; itemId++) {
    const price = 100 + random.int(9901);
    contents.items.push({ itemId, name: drawText(random, 20), price, notes: drawText(random, 40) });
  }
  for (let warehouseId = 0; warehouseId < size.warehouses; warehouseId++) {
    contents.warehouses.push({
      warehouseId,
      ...drawSite(),
      received: received * DISTRICTS_PER_WAREHOUSE,
    });
    for (const { itemId } of contents.items) {
      const quantity = 10 + random.int(91);
      contents.stock.push({ warehouseId, itemId, quantity, sold: 0, notes: drawText(random, 280) });
    }
    for (const districtId of districtsOf(warehouseId)) {
      contents.districts.push({ districtId, ...drawSite(), received, nextOrderId: size.customers });
      addCustomers(contents, districtId, size, random);
    }
  }
  return contents;
}

/** Adds the customers of a district, each with one payment and one order. */
function addCustomers(contents: Contents, districtId: number, size: Size, random: Prng): void {
  const warehouseId = warehouseOf(districtId);
  const customerIds = random.shuffle(Array.from({ length: size.customers }, (_, id) => id));
  for (const [orderId, customerId] of customerIds.entries()) {
    const isDelivered = orderId < size.customers * DELIVERED_FRACTION;
    contents.customers.push({
      districtId,
      customerId,
      firstName: drawText(random, 12),
      lastName: lastNameOf(customerId),
      credit: random.chance(0.1) ? 'bad' : 'good',
      discount: random.int(5001),
      balance: -FIRST_PAYMENT,
      paid: FIRST_PAYMENT,
      deliveries: isDelivered ? 1 : 0,
      notes: drawText(random, 470),
    });
    contents.payments.push({
      paymentId: contents.payments.length,
      districtId,
      homeDistrictId: districtId,
      customerId,
      amount: FIRST_PAYMENT,
    });
    const lineCount = 5 + random.int(11);
    const carrierId = isDelivered ? random.int(10) : null;
    contents.orders.push({ districtId, orderId, customerId, carrierId, lineCount });
    if (!isDelivered) contents.undelivered.push({ districtId, orderId });
    for (let lineId = 0; lineId < lineCount; lineId++) {
      const itemId = random.int(size.items);
      const quantity = 5;
      contents.stock[warehouseId * size.items + itemId]!.sold += quantity;
      contents.lines.push({
        districtId,
        orderId,
        lineId,
        warehouseId,
        itemId,
        quantity,
        amount: isDelivered ? 0 : 1 + random.int(999_999),
        deliveredAt: isDelivered ? 0 : null,
        notes: drawText(random, LINE_NOTES_LENGTH),
      });
    }
  }
}

function drawText(random: Prng, length: number): string {
  return String.fromCharCode(...new Uint8Array(length).map(() => 97 + random.int(26)));
}
