const kinds = [
  ['bikes', 260, 2_400, ['Gravel bike', 'City bike', 'Mountain bike', 'Folding bike', 'Road bike']],
  ['helmets', 29, 180, ['Road helmet', 'Trail helmet', 'Commuter helmet']],
  ['lights', 9, 110, ['Front light', 'Rear light', 'Dynamo light']],
  ['bags', 19, 160, ['Pannier', 'Frame bag', 'Saddle bag', 'Handlebar roll']],
  ['tools', 6, 90, ['Floor pump', 'Torque wrench', 'Chain tool']],
] as const;
const lines = ['Sierra', 'Levante', 'Ronda', 'Doñana', 'Tramuntana', 'Alborán', 'Teide'];
const colors = ['black', 'olive', 'sand', 'red', 'petrol', 'white'];
const warehouses = ['Sevilla', 'Porto', 'Genova'];

/** The catalog of a bicycle shop, the same on every call. */
export function products(count: number) {
  let state = 33;
  const random = (below: number): number => {
    state = (state * 48_271) % 2_147_483_647;
    return state % below;
  };
  return Array.from({ length: count }, (_, i) => {
    const [category, least, span, names] = kinds[random(kinds.length)]!;
    const value = {
      name: `${names[random(names.length)]} ${lines[random(lines.length)]} ${1 + random(9)}`,
      category,
      price: Number(`${least + random(span)}.${[95, 49, 99][random(3)]}`),
      stock: random(120),
      color: colors[random(colors.length)],
      warehouse: warehouses[random(warehouses.length)],
      tags: [['new'], ['sale'], ['new', 'online'], []][random(4)],
      active: random(9) > 0,
    };
    return { key: `sku:${10_001 + i}`, value };
  });
}

/** The body of a batch that writes up to 1,000 of them. */
export function batchOf(some: ReturnType<typeof products>): string {
  return JSON.stringify({ writes: some.map(({ key, value }) => ({ key, value: JSON.stringify(value) })) });
}
