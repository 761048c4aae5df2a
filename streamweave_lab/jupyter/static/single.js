/*! The licences of bundled libraries are in streamweave_lab/jupyter/static/LICENSES.txt. */
async function s(e){try{let t=await e.widget_manager?.get_model(e.get("_id"));if(!t||!await c(t))return;let n=Object.getPrototypeOf(Object.getPrototypeOf(t))._handle_comm_msg;n&&t.comm?.on_msg(n.bind(
t))}catch{}}async function c(e){try{return await e._handle_comm_msg?.({content:{data:{}}}),!1}catch{return!0}}function d(e){let t=Math.random().toString(36).slice(2),n=o=>{try{e.send({do:o,output:t})}catch{}};
return n("drawn"),()=>n("cleared")}async function g(e,t){let n=await e.widget_manager?.get_model(t.replace("IPY_MODEL_",""));if(!n)throw new Error("the page does not have the console of its run");return l(n).draw}function l(e){let t=e;
if(!t.swOffer){let n={};n.draw=new Promise(o=>{n.make=o}),t.swOffer=n}return t.swOffer}function f({model:e,el:t,host:n}){let o=new AbortController,r=async()=>{o.abort(),o=new AbortController;let i=o.signal;try{if(n&&t.getRootNode()instanceof ShadowRoot)return await(await n.getWidget(e.get(
"_console").replace("IPY_MODEL_","anywidget:"))).render({el:t,signal:i});let a=await g(e,e.get("_console"));if(i.aborted)return;t.replaceChildren(),i.addEventListener("abort",a(t))}catch(a){i.aborted||
(t.textContent=`This widget cannot be shown. Run its cell again. (${a})`)}};t.dataset.single=e.get("_shows"),e.on("change:_console",r),r();let w=d(e);return()=>{e.off("change:_console",r),o.abort(),w()}}
var y={initialize:({model:e})=>{s(e)},render:f};export{y as default};
