/*! The licences of bundled libraries are in streamweave_lab/jupyter/static/LICENSES.txt. */
async function d(e){try{let t=await e.widget_manager?.get_model(e.get("_id")),n=t&&Object.getPrototypeOf(t),i=n&&Object.getPrototypeOf(n)._handle_comm_msg;i&&Object.hasOwn(n,"_handle_comm_msg")&&t?.comm?.
on_msg(i.bind(t))}catch{}}function g(e){let t=Math.random().toString(36).slice(2),n=i=>{try{e.send({do:i,output:t})}catch{}};return n("drawn"),()=>n("cleared")}function l({model:e,el:t,signal:n,host:i}){let o=new AbortController,r=async()=>{o.abort(),o=new AbortController;let s=AbortSignal.any([n,o.signal]);try{let a=await i.getWidget(e.get("_console"));if(s.
aborted)return;t.replaceChildren(),await a.render({el:t,signal:s})}catch(a){s.aborted||(t.textContent=`This widget cannot be shown. Run its cell again. (${a})`)}};return t.dataset.single=e.get("_shows"),
e.on("change:_console",r),r(),g(e)}var b={initialize:({model:e})=>{d(e)},render:l};export{b as default};
