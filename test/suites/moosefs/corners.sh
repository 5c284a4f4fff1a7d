# Rare operations of MooseFS, run in an empty directory of its mount. Many of them fail.
user() { setpriv --reuid 7 --regid 7 --groups 9 "$@"; }
tree() {
  mkdir -m 777 $1 $1/d $1/d/e && echo one > $1/f && echo two > $1/d/g && ln $1/f $1/d/h && ln -s f $1/l && mkfifo $1/p
  touch $1/d/e/x; mknod $1/c c 4000 70000
  setfattr -n user.a -v $1 $1/f $1/d; setfacl -m u:8:rx $1/d/g; chown 8:8 $1/d/g; chmod 4755 $1/d/g
}
chmod 777 .
tree src
for flag in undeletable appendonly immutable; do
  for what in f d; do
    mfsmakesnapshot src $flag-$what && mfsseteattr -f $flag $flag-$what/$what && mfsrmsnapshot -f $flag-$what
  done
  mkdir in-$flag; mfsmakesnapshot src src/f in-$flag/; mfsseteattr -f $flag in-$flag; mfsrmsnapshot -f in-$flag/*
  mfsmakesnapshot -o src in-$flag; mfsmakesnapshot src/d in-$flag
  mkdir over-$flag; tree over-$flag/src; mfsseteattr -r -f $flag over-$flag/src/[cdfp]; mfsmakesnapshot -o src over-$flag
  tree own-$flag && mfsseteattr -r -f $flag own-$flag/d && mfsmakesnapshot own-$flag copy-$flag
  mfssetsclass -r 1 own-$flag; mfssettrashtime -r 0 own-$flag; mfssetarchive own-$flag; mfsclrarchive own-$flag
done
n=0
for as in "" user; do
  for mode in "" -c -p; do
    n=$((n + 1)); mkdir -m 2777 into$n over$n again$n; chgrp 9 into$n; setfacl -d -m u:9:rw into$n
    mfsseteattr -f nodatacache into$n; mfssetsclass 1 into$n
    $as mfsmakesnapshot $mode src into$n
    tree over$n/src; chmod -R go+w over$n/src; touch -h -d @1000 over$n/src/* over$n/src; mfssetsclass -r 1 over$n
    setfattr -n user.b -v b over$n/src/f over$n/src/d; setfacl -m g:5:r over$n/src/d; mfsseteattr -r -f noattrcache over$n
    ln -sfn other over$n/src/l; rm over$n/src/c; mknod over$n/src/c c 4001 1
    $as mfsmakesnapshot -o $mode src over$n
    mfsmakesnapshot src again$n; chmod -R a+rwx again$n/src; setfattr -n user.c -v c again$n/src/f; mfssetsclass -r 1 again$n
    $as mfsmakesnapshot -o $mode src again$n
    mfsmakesnapshot src gone$n; chmod 755 gone$n/d; $as mfsrmsnapshot -f gone$n
  done
  sleep 1
done
mkdir flags flags/plain flags/anyone flags/1 flags/2 flags/3 flags/4; mfsseteattr -f noowner flags/anyone flags/1 flags/2
mfsseteattr -f immutable flags/[1-4]; mfscopyeattr flags/plain flags/[13]; mfscopyeattr -r flags/anyone flags
mfsdeleattr -r -f noowner -f immutable flags; mfsseteattr -r -f noowner flags
mfsmakesnapshot src sticky; chmod 1777 sticky sticky/d; chown 7 sticky/f sticky/d/e; user mfsrmsnapshot -f sticky
mkdir -m 777 closed
for mode in 744 711 700 766 733; do
  tree closed/$mode; chmod $mode closed/$mode/d closed/$mode/p closed/$mode/f
done
user mfsmakesnapshot closed seen; user mfsmakesnapshot -o closed/744 closed/711 seen/; user mfssetsclass -r 1 closed
mfsmakesnapshot closed unseen; user mfsrmsnapshot -f unseen
mfsmakesnapshot src changed
chmod 600 changed/f; setfattr -n user.x changed/d/g; truncate -s 1 changed/d/h; mv changed/l changed/m; ln changed/p changed/q
truncate -s 200M long; echo end >> long; echo start | dd of=long conv=notrunc
mfsappendchunks joined long src/f; mfsappendchunks -s 1:3 joined long; mfsappendchunks -s 3: joined long
mfsappendchunks joined joined; touch empty; mfsappendchunks joined empty; mfsappendchunks empty src/f
truncate -s 100M joined
