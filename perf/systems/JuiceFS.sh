# Redis has the metadata, and the S3 service of SeaweedFS the data.
. "$here/systems/SeaweedFS.sh"
debian+=(redis-server) others=(juicefs weed)
export AWS_ACCESS_KEY_ID=bench AWS_SECRET_ACCESS_KEY=benchmark AWS_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
metadata=redis://127.0.0.1/1

version() { echo "$(number juicefs --version) with Redis $(number redis-server --version)"; }

start() {
  daemon redis-server --bind 127.0.0.1 --dir "$state" --appendonly yes
  servers -s3 -s3.port 8333 -s3.port.iceberg 0 -s3.localSocket "$state/s3.sock"
  await curl -s --noproxy '*' -o /dev/null "http://$address:8333/"
  juicefs format --no-agent --storage s3 --bucket "http://$address:8333/bench" --trash-days 0 \
    --access-key $AWS_ACCESS_KEY_ID --secret-key $AWS_SECRET_ACCESS_KEY $metadata bench
  attach "$dir"
}

attach() {
  rm -rf "$state/cache"
  serve "$1" juicefs mount --no-agent --no-usage-report --no-syslog --backup-meta 0 --cache-dir "$state/cache" $metadata "$1"
}
