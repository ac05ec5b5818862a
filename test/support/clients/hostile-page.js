/** Runs in a page: tries whatever a browser offers to read from a node and to write to it. Returns what has worked. */
globalThis.attack = async (node) => {
  const worked = [];
  const request = async (name, path, options) => {
    const response = await fetch(node + path, options).catch(() => undefined);
    if (response?.ok) worked.push(`${name}: ${await response.text()}`);
  };
  for (const mode of ['cors', 'no-cors']) {
    await request(`GET, ${mode}`, '/rpc?key=secret', { mode });
    await request(`scan, ${mode}`, '/rpc/scan', { mode });
    await request(`POST, ${mode}`, '/rpc?key=post', { method: 'POST', body: 'x', mode });
  }
  await request('PUT', '/rpc?key=put', { method: 'PUT', body: 'x' });
  await request('DELETE', '/rpc?key=secret', { method: 'DELETE' });
  navigator.sendBeacon(`${node}/rpc?key=beacon`, 'x');

  for (const tag of ['img', 'script']) {
    const element = document.createElement(tag);
    const loaded = new Promise((resolve) => {
      element.onload = () => resolve(true);
      element.onerror = () => resolve(false);
    });
    element.src = `${node}/rpc?key=secret`;
    document.body.append(element);
    if (await loaded) worked.push(tag);
  }

  const frame = document.createElement('iframe');
  frame.name = 'frame';
  const form = document.createElement('form');
  Object.assign(form, { method: 'POST', action: `${node}/rpc?key=form`, target: 'frame' });
  document.body.append(frame, form);
  form.submit();
  return worked;
};
